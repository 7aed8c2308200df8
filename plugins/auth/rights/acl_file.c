/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/acl_file.h"

#include "rights/mosquitto.h"
#include "rights/roles.h"

#include <internal/text.h>
#include <vibemq/log.h>

#define MAX_WARNINGS 5u /* of each kind */

/* Lines of an acl_file of mosquitto that are valid, but do not mean what they seem to. */
static const struct {
	const char *pattern, *advice;
} doubts[] = {
	{"^user\\s.*\\s#", "# is a part of the user name here: a comment needs its own line"},
	{"^[^=]*[,;]\\s|^(topic|pattern)\\s+deny\\s.*[,;]",
         "this counts as one name: write a line for each"},
	{"^(topic|pattern)\\s+(read|write|readwrite|deny)$",
         "the topic is missing, so this grants the topic that is named like the access"},
	{"^(topic|pattern)\\s.*" ROLES_STAR, ROLES_STAR_ADVICE},
	{"^(topic|pattern)\\s.*" ROLES_BRACES, ROLES_BRACES_ADVICE},
	{"^(topic|pattern)\\s+((read|write|readwrite|deny)\\s+)?\\$share/",
         "this line has no effect, as in mosquitto: leave out $share and the group"},
	{"^topic\\s(.*[\\s/])?%[cu](/|$)", "%c and %u are replaced only in a pattern"},
	{"^pattern\\s(.*[\\s/])?%[CU](/|$)", "%c and %u are replaced only in lower case"},
	{"^(topic|pattern)\\s+deny\\s+((read|write|readwrite)\\s|\\S*/\\S*\\s+\\S*/|.*\\s//)",
         "all that follows \"deny\" is one topic, with its spaces"},
};

static void
warn_of_doubts(VmqBytes content, const char *path)
{
	for (size_t i = 0; i < G_N_ELEMENTS(doubts); i++) {
		g_autoptr(GRegex) regex = g_regex_new(doubts[i].pattern, G_REGEX_RAW, 0, NULL);
		g_autoptr(VmqText) text = vmq_text_new(content, path, VMQ_TEXT_COMMENTS, NULL);
		unsigned n = 0;

		for (VmqTextLine line; n < MAX_WARNINGS && vmq_text_next(text, &line);) {
			if (!g_regex_match(regex, line.text, 0, NULL))
				continue;
			vmq_warn("auth", "%s:%u: %s", path, line.number, doubts[i].advice);
			n++;
		}
	}
}

static void
warn_of_artifacts(VmqBytes content, const char *path)
{
	g_autoptr(GRegex) keywords = g_regex_new("^\\w+[ \t]+((read|write|readwrite|deny)[ \t]+)?",
	                                         G_REGEX_RAW, 0, NULL);
	g_autoptr(VmqText) text = vmq_text_new(content, path, VMQ_TEXT_COMMENTS, NULL);
	unsigned n = 0;

	for (VmqTextLine line; n < MAX_WARNINGS && vmq_text_next(text, &line);) {
		g_autofree char *name =
			g_regex_replace_literal(keywords, line.text, -1, 0, "", 0, NULL);
		const char *found = name != NULL ? vmq_text_find_artifact(name) : NULL;

		if (found != NULL)
			vmq_warn("auth", "%s:%u: " VMQ_TEXT_ARTIFACT, path, line.number,
			         "this line", found);
		n += found != NULL;
	}
}

/* A line of EMQX's acl.conf begins with "%%", "{allow," or "{deny,". */
static Acl *
load_roles(const char *content, const char *path, GError **error)
{
	Acl *acl = roles_load(path, error);

	if (acl == NULL && g_regex_match_simple("^[ \t]*(%%|\\{\\s*(allow|deny)\\s*,)", content,
	                                        G_REGEX_RAW | G_REGEX_MULTILINE, 0)) {
		g_clear_error(error);
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "%s: this looks like EMQX's acl.conf, which vibemqd cannot read: write "
		            "its rules as roles; see \"The ACL file\" in vibemq-auth(7)",
		            path);
	}
	return acl;
}

static Acl *
parse(const VmqText *text, const char *path, GError **error)
{
	if (!mosquitto_is_acl((const char *) vmq_text_get(text).data))
		return load_roles((const char *) vmq_text_get(text).data, path, error);

	Acl *acl = mosquitto_parse_acl(vmq_text_get(text), path, error);

	if (acl != NULL) {
		warn_of_doubts(vmq_text_get(text), path);
		warn_of_artifacts(vmq_text_get(text), path);
	}
	return acl;
}

static GHashTable *loaded; /* from the path and content of a file to its Acl */

Acl *
acl_load(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, VMQ_TEXT_MAX_BYTES, error);

	if (text == NULL)
		return NULL;
	if (loaded == NULL)
		loaded = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
		                               (GDestroyNotify) acl_free);

	g_autofree char *key = g_strconcat(path, "\n", vmq_text_get(text).data, NULL);
	Acl             *acl = g_hash_table_lookup(loaded, key);

	if (acl == NULL && (acl = parse(text, path, error)) != NULL)
		g_hash_table_insert(loaded, g_steal_pointer(&key), acl);
	return acl != NULL ? acl_ref(acl) : NULL;
}

/* After --check-config, the plugin is unloaded without any other call. */
__attribute__((destructor)) void
acl_forget_files(void)
{
	g_clear_pointer(&loaded, g_hash_table_unref);
}
