/* SPDX-License-Identifier: Apache-2.0 */
/* validate.c - an example plugin: refuses messages whose payload does not match a pattern */
#include <vibemq/plugin.h>

/* It never changes, so all threads may read it. */
typedef struct {
	char   *filter;
	GRegex *pattern;
} Validate;

/* Runs once for each message, on the node of its publisher, and on several threads at a time. */
static VmqVerdict
on_publish(void *state, VmqPublish *publish)
{
	const Validate *validate = state;
	const VmqDraft *draft = publish->draft;
	const char     *text = draft->payload.size > 0 ? (const char *) draft->payload.data : "";
	gssize          size = (gssize) draft->payload.size; /* no NUL follows a payload */

	/* A will is no measurement, and an empty retained message clears its topic. */
	if (draft->is_will || (draft->retain && size == 0) ||
	    !vmq_filter_matches(validate->filter, draft->topic))
		return VMQ_NEXT;
	if (g_utf8_validate(text, size, NULL) &&
	    g_regex_match_full(validate->pattern, text, size, 0, 0, NULL, NULL))
		return VMQ_NEXT;
	return vmq_publish_refuse(publish, VMQ_REASON_PAYLOAD_FORMAT_INVALID,
	                          "the payload does not match the pattern");
}

static GRegex *
compile(const VmqConf *conf)
{
	g_autofree char *whole =
		g_strdup_printf("\\A(?:%s)\\z", vmq_conf_get_string(conf, "pattern"));

	return g_regex_new(whole, G_REGEX_DOTALL, 0, NULL);
}

/* Runs before validate_init(), and for "vibemqd --check-config". */
static bool
on_check(const VmqConf *conf, GError **error)
{
	g_autoptr(GRegex) pattern = compile(conf);

	if (!vmq_filter_is_valid(vmq_conf_get_string(conf, "filter")))
		vmq_conf_set_error(conf, error, "filter", "this is not a topic filter");
	else if (pattern == NULL)
		vmq_conf_set_error(conf, error, "pattern", "this is not a regular expression");
	else
		return true;
	return false;
}

static void *
validate_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	Validate *validate = g_new0(Validate, 1);

	(void) host;
	(void) error;
	validate->filter = g_strdup(vmq_conf_get_string(conf, "filter"));
	validate->pattern = compile(conf);
	return validate;
}

static void
validate_exit(void *state)
{
	Validate *validate = state;

	g_regex_unref(validate->pattern);
	g_free(validate->filter);
	g_free(validate);
}

static const VmqOption options[] = {
	{.key = "filter",
         .type = VMQ_OPTION_STRING,
         .fallback = "#",
         .help = "the topics to check"},
	{.key = "pattern",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "a regular expression for the whole payload"},
	VMQ_OPTIONS_END,
};

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_publish = on_publish, .on_check = on_check};

VMQ_PLUGIN_DEFINE(validate, "Validates payloads", options, &hooks, validate_init, validate_exit);
