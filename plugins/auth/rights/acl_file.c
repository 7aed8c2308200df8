/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/acl_file.h"

#include "rights/mosquitto.h"
#include "rights/roles.h"

#include <internal/text.h>
#include <vibemq/log.h>

#include <string.h>

#define MAX_WARNINGS 5u /* of each kind */
#define BLANKS       " \t"

/*
 * Lines of an acl_file of mosquitto that are valid, but do not mean what they seem to. A pattern is slow,
 * so it is tried only on lines that contain one of its clues. In a clue, "\n" is the end of the line.
 */
static const struct {
	const char *clues[4], *pattern, *advice;
} doubts[] = {
	{{" #", "\t#"},
         "^user\\s.*\\s#",
         "# is a part of the user name here: a comment needs its own line"},
	{{",", ";"},
         "^[^=]*[,;]\\s|^(topic|pattern)\\s+deny\\s.*[,;]",
         "this counts as one name: write a line for each"},
	{{"read\n", "write\n", "deny\n"},
         "^(topic|pattern)\\s+(read|write|readwrite|deny)$",
         "the topic is missing, so this grants the topic that is named like the access"},
	{{"*"}, "^(topic|pattern)\\s.*" ROLES_STAR, ROLES_STAR_ADVICE},
	{{"{"}, "^(topic|pattern)\\s.*" ROLES_BRACES, ROLES_BRACES_ADVICE},
	{{"$share/"},
         "^(topic|pattern)\\s+((read|write|readwrite|deny)\\s+)?\\$share/",
         "this line has no effect, as in mosquitto: leave out $share and the group"},
	{{"%"}, "^topic\\s(.*[\\s/])?%[cu](/|$)", "%c and %u are replaced only in a pattern"},
	{{"%"}, "^pattern\\s(.*[\\s/])?%[CU](/|$)", "%c and %u are replaced only in lower case"},
	{{"deny"},
         "^(topic|pattern)\\s+deny\\s+((read|write|readwrite)\\s|\\S*/\\S*\\s+\\S*/|.*\\s//)",
         "all that follows \"deny\" is one topic, with its spaces"},
};

static bool
has_clue(const char *line, const char *const *clues)
{
	while (*clues != NULL && strstr(line, *clues) == NULL)
		clues++;
	return *clues != NULL;
}

/* Returns the user name or topic of a valid line: "a/b" for "topic read a/b". */
static const char *
skip_keywords(const char *line)
{
	static const char *const accesses[] = {"read", "write", "readwrite", "deny"};

	line += strcspn(line, BLANKS);
	line += strspn(line, BLANKS);

	size_t size = strcspn(line, BLANKS);

	for (size_t i = 0; line[size] != '\0' && i < G_N_ELEMENTS(accesses); i++)
		if (strlen(accesses[i]) == size && g_str_has_prefix(line, accesses[i]))
			return line + size + strspn(line + size, BLANKS);
	return line;
}

static void
warn_of_lines(VmqBytes content, const char *path)
{
	g_autoptr(VmqText) text = vmq_text_new(content, path, VMQ_TEXT_COMMENTS, NULL);
	g_autoptr(GPtrArray) regexes =
		g_ptr_array_new_with_free_func((GDestroyNotify) g_regex_unref);
	g_autoptr(GString) ended = g_string_new(NULL);
	unsigned n_doubts[G_N_ELEMENTS(doubts)] = {0}, n_artifacts = 0;

	for (size_t i = 0; i < G_N_ELEMENTS(doubts); i++)
		g_ptr_array_add(regexes, g_regex_new(doubts[i].pattern, G_REGEX_RAW, 0, NULL));
	for (VmqTextLine line; text != NULL && vmq_text_next(text, &line);) {
		const char *artifact = vmq_text_find_artifact(skip_keywords(line.text));

		g_string_append_c(g_string_assign(ended, line.text), '\n');
		for (size_t i = 0; i < G_N_ELEMENTS(doubts); i++)
			if (has_clue(ended->str, doubts[i].clues) &&
			    g_regex_match(regexes->pdata[i], line.text, 0, NULL) &&
			    n_doubts[i]++ < MAX_WARNINGS)
				vmq_warn("auth", "%s:%u: %s", path, line.number, doubts[i].advice);
		if (artifact != NULL && n_artifacts++ < MAX_WARNINGS)
			vmq_warn("auth", "%s:%u: " VMQ_TEXT_ARTIFACT, path, line.number,
			         "this line", artifact);
	}
}

/* A line of EMQX's acl.conf begins with "%%", "{allow," or "{deny,". */
static Acl *
parse_roles(const VmqText *text, const char *path, GError **error)
{
	const char *content = (const char *) vmq_text_get(text).data;
	Acl        *acl = roles_parse(text, path, error);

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

Acl *
acl_parse(const VmqText *text, const char *path, GError **error)
{
	if (!mosquitto_is_acl((const char *) vmq_text_get(text).data))
		return parse_roles(text, path, error);

	Acl *acl = mosquitto_parse_acl(vmq_text_get(text), path, error);

	if (acl != NULL)
		warn_of_lines(vmq_text_get(text), path);
	return acl;
}
