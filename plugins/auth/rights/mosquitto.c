/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/mosquitto.h"

#include <vibemq/text.h>

#include <string.h>

#define BLANKS " \t"

/* Cuts the next word off *rest, as strtok_r() does; NULL: there is none. */
static char *
take_word(char **rest)
{
	char *word = *rest + strspn(*rest, BLANKS);

	*rest = word + strcspn(word, BLANKS);
	if (**rest != '\0')
		*(*rest)++ = '\0';
	return *word != '\0' ? word : NULL;
}

bool
mosquitto_is_acl(const char *content)
{
	static const char *const words[] = {"user", "topic", "pattern"};
	g_autoptr(VmqText) text = vmq_text_new(vmq_bytes(content), "", VMQ_TEXT_COMMENTS, NULL);
	VmqTextLine line;

	if (text == NULL || !vmq_text_next(text, &line))
		return false;
	for (unsigned i = 0; i < G_N_ELEMENTS(words); i++) {
		if (!g_str_has_prefix(line.text, words[i]))
			continue;

		const char *rest = line.text + strlen(words[i]);

		/* "users:" and "user:" are YAML. A no-break space gets the better error here. */
		return !g_ascii_isalnum(*rest) && strchr(":_", *rest) == NULL;
	}
	return false;
}

/* The rights that `topic` lines after "user NAME" belong to. */
static Rights *
find_user(Acl *acl, const char *name)
{
	GPtrArray *all = g_hash_table_lookup(acl->users, name);

	if (all == NULL) {
		all = g_ptr_array_new();
		g_ptr_array_add(all, acl_add_rights(acl));
		g_hash_table_insert(acl->users, g_strdup(name), all);
	}
	return all->pdata[0];
}

/* In our filters %% is a percent sign. In those of mosquitto it has a meaning only in a pattern. */
static char *
convert_filter(const char *text, bool is_pattern)
{
	GString *filter = g_string_new(NULL);

	for (; *text != '\0'; text++) {
		g_string_append_c(filter, *text);
		if (*text == '%' && !(is_pattern && (text[1] == 'c' || text[1] == 'u')))
			g_string_append_c(filter, '%');
	}
	return g_string_free(filter, FALSE);
}

/* Adds what follows the word topic or pattern. */
static bool
add_filter(Rights *rights, char *rest, bool is_pattern, GError **error)
{
	const char *access = take_word(&rest), *topic = rest + strspn(rest, BLANKS);

	if (access != NULL && *topic == '\0') { /* "topic news/#" */
		topic = access;
		access = "readwrite";
	}
	if (access == NULL) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "the topic is missing");
		return false;
	}

	bool is_readwrite = g_str_equal(access, "readwrite");
	bool may_read = is_readwrite || g_str_equal(access, "read");
	bool may_write = is_readwrite || g_str_equal(access, "write");

	if (!may_read && !may_write && !g_str_equal(access, "deny")) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "\"%s\" is not read, write, readwrite or deny", access);
		return false;
	}

	/* mosquitto checks the topics of messages, so such a line neither grants nor denies there. */
	if (g_str_has_prefix(topic, "$share/"))
		return true;

	g_autofree char *text = convert_filter(topic, is_pattern);
	g_autofree char *filter = filter_compile(text, error);

	if (filter == NULL)
		return false;
	if (may_read)
		g_ptr_array_add(rights->subscribe, g_strdup(filter));
	if (may_write)
		g_ptr_array_add(rights->publish, g_strdup(filter));
	if (!may_read && !may_write)
		g_ptr_array_add(rights->deny, g_strdup(filter));
	return true;
}

/* `user` is the Rights of the last user line, which this line may change. */
static bool
parse_line(Acl *acl, Rights **user, char *line, GError **error)
{
	const char *word = take_word(&line);

	if (g_str_equal(word, "topic"))
		return add_filter(*user, line, false, error);
	if (g_str_equal(word, "pattern")) {
		if (acl->patterns == NULL)
			acl->patterns = acl_add_rights(acl);
		return add_filter(acl->patterns, line, true, error);
	}
	if (!g_str_equal(word, "user")) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "\"%s\": a line begins with user, topic, pattern or #", word);
		return false;
	}
	line += strspn(line, BLANKS);
	if (*line == '\0') {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "the user name is missing");
		return false;
	}
	*user = find_user(acl, line);
	return true;
}

/* Such a line would be about another topic or user than it seems, so a denial would deny nothing. */
static bool
check_characters(const VmqTextLine *line, GError **error)
{
	const char *invisible = vmq_text_find_invisible(line->whole);

	if (invisible != NULL)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "the line has %s: remove it",
		            invisible);
	else if (!g_utf8_validate(line->text, -1, NULL))
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "the line is not UTF-8: save the file with this encoding");
	else
		return true;
	return false;
}

Acl *
mosquitto_parse_acl(VmqBytes content, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_new(content, path, VMQ_TEXT_COMMENTS, error);
	g_autoptr(Acl) acl = acl_new();
	Rights *user = acl_add_rights(acl); /* first, of clients without a user name */

	if (text == NULL)
		return NULL;
	acl->is_tolerant = true;
	g_ptr_array_add(acl->anonymous, user);
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		g_autofree char *words = g_strdup(line.text);
		g_autoptr(GError) reason = NULL;

		if (!check_characters(&line, &reason) || !parse_line(acl, &user, words, &reason)) {
			vmq_text_fail(text, line.number, error, "%s", reason->message);
			return NULL;
		}
	}
	return g_steal_pointer(&acl);
}
