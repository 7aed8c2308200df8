/* SPDX-License-Identifier: Apache-2.0 */
#include "acl_file.h"

#include "mosquitto.h"
#include "roles.h"

#include <vibemq/log.h>
#include <vibemq/text.h>

#define MAX_WARNINGS 5u /* of each kind */

/* Lines of an acl_file of mosquitto that are valid, but do not mean what they seem to. */
static const struct {
	const char *pattern, *advice;
} doubts[] = {
	{"^user\\s.*\\s#", "# is a part of the user name here: a comment needs its own line"},
	{"\\s([\"']).*\\1$", "the quotes are a part of the name: remove them"},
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
	{"\\s(“|”|„|‘|’|«|»)", "the quotes are a part of the name: remove them"},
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

Acl *
acl_load(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, 0, error);

	if (text == NULL)
		return NULL;
	if (!mosquitto_is_acl((const char *) vmq_text_get(text).data))
		return roles_load(path, error);

	Acl *acl = mosquitto_parse_acl(vmq_text_get(text), path, error);

	if (acl != NULL)
		warn_of_doubts(vmq_text_get(text), path);
	return acl;
}
