/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/table.h"

#include "conf/value.h"

#include <vibemq/log.h>

#define TABLE_ERROR_CODE  1 /* in the domain CONF_ERROR */
#define MAX_SECTION_DEPTH 32

static GPrivate bad_read = G_PRIVATE_INIT((GDestroyNotify) g_error_free);

static GError *
make_error(const VmqConf *mapping, const VmqOption *option, const char *mistake)
{
	g_autofree char *place = node_place_text(mapping->place);

	return g_error_new(CONF_ERROR, TABLE_ERROR_CODE, "%s: %s: %s", place, option->key, mistake);
}

static GError *
make_fallback_error(const VmqConf *mapping, const VmqOption *option, const char *advice)
{
	g_autofree char *text = g_strescape(option->fallback, NULL);
	g_autofree char *mistake =
		g_strdup_printf("its fallback \"%s\" is not valid: %s", text, advice);

	return make_error(mapping, option, mistake);
}

bool
table_has_no_required(const VmqOption *options)
{
	for (; options != NULL && options->key != NULL; options++)
		if (options->required)
			return false;
	return true;
}

/* Whether adding this section would add further ones without end. */
static bool
is_endless(const VmqOption *option, unsigned depth) /* NOLINT(misc-no-recursion) */
{
	if (option->type != VMQ_OPTION_SECTION || !table_has_no_required(option->section))
		return false;
	for (const VmqOption *at = option->section; at != NULL && at->key != NULL; at++)
		if (depth == MAX_SECTION_DEPTH || is_endless(at, depth + 1))
			return true;
	return false;
}

static const char *
find_mistake(const VmqOption *option, bool is_written)
{
	if (option->type >= VMQ_OPTION_LIST && option->fallback != NULL)
		return "a list or section cannot have a fallback";
	if (is_endless(option, 0))
		return "this section contains itself";
	if (is_written && (unsigned) option->type > VMQ_OPTION_SECTIONS)
		return "its type is unknown";
	return NULL;
}

bool
table_check_option(const VmqConf *mapping, const VmqOption *option, GError **error)
{
	const char *mistake = find_mistake(option, node_find(mapping, option->key) != NULL);
	bool        has_text = conf_text(mapping, option->key) != NULL;
	const char *advice;
	int64_t     value;

	if (has_text && option->type == VMQ_OPTION_ENUM && option->choices == NULL)
		mistake = "it has no choices";
	if (mistake != NULL) {
		g_propagate_error(error, make_error(mapping, option, mistake));
		return false;
	}
	/* This is no error, because the plugin may read the option only if it is set. */
	if (!has_text && option->fallback != NULL && option->type >= VMQ_OPTION_BOOL &&
	    option->type <= VMQ_OPTION_SIZE &&
	    !value_parse(option->type, option->fallback, &value, &advice)) {
		g_autoptr(GError) warning = make_fallback_error(mapping, option, advice);

		vmq_warn("settings", "%s", warning->message);
	}
	return true;
}

void
table_note_bad_read(const VmqConf *mapping, const VmqOption *option, const char *advice)
{
	GError *error = make_fallback_error(mapping, option, advice);

	vmq_error("settings", "%s; it was read as 0", error->message);
	g_private_replace(&bad_read, error);
}

bool
table_take_bad_read(GError **error)
{
	GError *noted = g_private_get(&bad_read);

	g_private_set(&bad_read, NULL);
	if (noted != NULL)
		g_propagate_error(error, noted);
	return noted != NULL;
}

void
table_name_plugin(GError **error, const char *name)
{
	if (error == NULL || !g_error_matches(*error, CONF_ERROR, TABLE_ERROR_CODE))
		return;

	g_autoptr(GError) old = g_steal_pointer(error);

	g_set_error(error, CONF_ERROR, 0, "%s; the plugin \"%s\" must correct its table of options",
	            old->message, name);
}
