/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/doubt.h"

#include <internal/text.h>
#include <vibemq/log.h>

#include <string.h>

static void
warn(VmqConf *node, const VmqOption *option, const char *what, const char *more)
{
	g_autofree char *place = node_place_text(node->place);

	if (!node->is_told)
		vmq_warn("settings", "%s: %s: %s%s", place, option->key, what, more);
	node->is_told = true;
}

/* Within a word such a character may be meant. Beside punctuation it was to be a space. */
char *
doubt_find_lookalike(const char *text)
{
	if (*text != '\0' && g_utf8_strchr("“”„‘’‚«»", -1, g_utf8_get_char(text)) != NULL)
		return g_strdup("YAML does not know this typographic quote: write \" instead");
	for (const char *at = text, *next; *at != '\0'; at = next) {
		next = g_utf8_next_char(at);
		if (g_ascii_isgraph(*at))
			continue;

		const char *name = vmq_text_find_invisible(
			(VmqBytes){(const uint8_t *) at, (size_t) (next - at)});

		if (name != NULL &&
		    (at == text || strchr(":,- ", at[-1]) != NULL || strchr("# ", *next) != NULL))
			return g_strdup_printf("there is %s: write a plain space instead, or put "
			                       "the value into quotes if it is meant",
			                       name);
	}
	return NULL;
}

bool
doubt_lacks_space(const char *text)
{
	return text != NULL &&
	       g_regex_match_simple("^[- ]*[a-z][a-z0-9_]*:(?!//)\\S", text, G_REGEX_RAW, 0);
}

/* Such a name never resolves. Commas are meant in the addresses of Kafka and PostgreSQL. */
static void
check_host(VmqConf *node, const VmqOption *option)
{
	if (strchr(node->text, ',') == NULL)
		return;
	if (g_regex_match_simple("^https?://[^/?#]*,[^/?#@]*([/?#]|$)", node->text,
	                         G_REGEX_CASELESS | G_REGEX_RAW, 0))
		warn(node, option, "the host name has a comma, so it names no host",
		     "; a URL has only one");
	if (g_str_equal(option->key, "server_reference"))
		warn(node, option, "a host name has a comma", "; separate servers with spaces");
}

/* SQL may have several lines, and a final semicolon. A list of lines gets a better warning of its own. */
static const char *
find_artifact(const char *text, const VmqOption *option)
{
	bool is_sql = g_str_equal(option->key, "select") || g_str_has_suffix(option->key, "_query");
	g_autofree char *copy = g_strdup(text);

	if ((is_sql || option->type == VMQ_OPTION_LIST) && strchr(text, '\n') != NULL)
		return NULL;
	for (size_t n = strlen(copy); is_sql && n > 0 && strchr("; ", copy[n - 1]) != NULL; n--)
		copy[n - 1] = '\0';
	return vmq_text_find_artifact(copy);
}

static bool
check_text(VmqConf *node, const VmqOption *option, GError **error)
{
	const char *text = node->text, *odd = vmq_text_find_invisible(vmq_bytes(text));
	bool is_free_text = option->type == VMQ_OPTION_STRING || option->type == VMQ_OPTION_LIST;

	if (odd != NULL && !is_free_text) {
		node_set_error(node->place, error, "%s: the value has %s: remove it", option->key,
		               odd);
		return false;
	}
	odd = is_free_text ? find_artifact(text, option) : NULL;
	if (odd != NULL)
		warn(node, option, "a part of this value is ", odd);
	if (option->type == VMQ_OPTION_STRING)
		check_host(node, option);
	if (option->type != VMQ_OPTION_LIST)
		return true;
	if (node->is_plain && node->as_list != NULL && strstr(text, ", ") != NULL) {
		node_set_error(node->place, error,
		               "%s: this variable has a whole list: write it after the colon, "
		               "not as an item",
		               option->key);
		return false;
	}
	if (node->is_plain && (strstr(text, ", ") != NULL || strstr(text, "; ") != NULL)) {
		node_set_error(node->place, error,
		               "%s: write several values as a list: [a, b]; if this is one value, "
		               "put it into quotes%s",
		               option->key,
		               node->place.line == 0 ? " and brackets: [\"a, b\"]" : "");
		return false;
	}
	if (node->has_bare_hash && g_str_has_suffix(text, "/"))
		warn(node, option, "the \"#\" is a comment",
		     "; for the wildcard, remove the space");
	else if (*text == '[' && g_str_has_suffix(text, "]"))
		warn(node, option, "this counts as one value",
		     "; a list, or a variable with one, stands after the colon without quotes");
	else if (strchr(text, '\n') != NULL || strstr(text, ", ") != NULL)
		warn(node, option, "this counts as one value", "; write several as a list: [a, b]");
	else if (node->is_plain && (strpbrk(text, ",; \t") != NULL || *text == '-'))
		warn(node, option, "this counts as one value",
		     "; write several as a list: [a, b], or put it into quotes and brackets");
	check_host(node, option);
	return true;
}

/* Docker Compose, for one, passes a variable that is not set as an empty one. */
bool
doubt_check_restriction(const VmqConf *node, const VmqOption *option, GError **error)
{
	if (node->kind != NODE_SCALAR || node->is_optional || node->has_bare_hash ||
	    (node->text != NULL && node->text[strspn(node->text, " \t\r\n")] != '\0'))
		return true;
	node_set_error(node->place, error,
	               "%s: there is no value, which would remove this restriction: %s. To do "
	               "without it, %s",
	               option->key,
	               node->is_cut ? "a value that begins with \"#\" needs quotes" : "write one",
	               node->place.line == 0 ? "unset the variable"
	                                     : "remove the key, or write ${NAME:-} for a variable");
	return false;
}

/* The value may be the secret itself. One in Base64 can begin with a slash, and ends with "=". */
static bool
check_secret_file(const VmqConf *node, const VmqOption *option, GError **error)
{
	const char *text = node->text;

	if (text == NULL || *text == '\0' || g_file_test(text, G_FILE_TEST_EXISTS) ||
	    (strchr("/.", *text) != NULL && !g_str_has_suffix(text, "=")))
		return true;
	node_set_error(
		node->place, error,
		"%s: there is no such file: put the secret into a file, and give the "
		"absolute path of that file. The value is not shown, as it may be the secret",
		option->key);
	return false;
}

bool
doubt_check(VmqConf *value, const VmqOption *option, GError **error)
{
	if (option->secret_file && !check_secret_file(value, option, error))
		return false;
	/* Who expects a variable to replace the list would keep a token or a peer unawares. */
	if (value->is_joined && !g_str_equal(option->key, "plugins"))
		warn(value, option,
		     "this list is appended to that of an earlier file, although one of them is "
		     "from a variable",
		     "; write all items in one place");
	if (option->type == VMQ_OPTION_LIST && value->kind == NODE_SEQUENCE) {
		for (unsigned i = 0; i < node_length(value); i++) {
			VmqConf *item = node_entry(value, i)->value;

			if (item->text != NULL && !check_text(item, option, error))
				return false;
		}
	}
	if (value->kind != NODE_SCALAR || option->type >= VMQ_OPTION_SECTION)
		return true;
	if (value->text != NULL && !check_text(value, option, error))
		return false;
	/* Quotes alone do not show that a comma is meant: a filter with # has them anyway. */
	if (value->text != NULL && option->type == VMQ_OPTION_LIST &&
	    strpbrk(value->text, ",;") != NULL)
		warn(value, option, "this counts as one value",
		     "; write several as a list: [a, b], or this one in brackets: [\"a,b\"]");
	if (value->text != NULL || value->is_optional)
		return true;
	if (option->type == VMQ_OPTION_BOOL && option->fallback != NULL)
		warn(value, option, "there is no value, so the default counts: ", option->fallback);
	if (option->type != VMQ_OPTION_STRING && option->type != VMQ_OPTION_LIST)
		return true;
	if (value->has_bare_hash) {
		node_set_error(value->place, error, HASH_NEEDS_QUOTES);
		return false;
	}
	if (option->fallback == NULL && !option->required)
		warn(value, option, "there is no value, so this has no effect",
		     value->is_cut ? "; a value that begins with \"#\" needs quotes"
		                   : "; write one, or remove the key");
	return true;
}
