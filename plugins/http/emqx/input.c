/* SPDX-License-Identifier: Apache-2.0 */
/* input.c - parses the path, query, credentials and body of a request for EMQX's API */
#include "input.h"

#include <internal/base64.h>

#define LIMIT_DEFAULT 100
#define LIMIT_MAX     10000

bool
input_fail(char **why, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	*why = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	return false;
}

/* Replaces each text with its decoded form. False: one has a bad escape or NUL, or is not UTF-8. */
static bool
decode_all(GStrv texts)
{
	for (; *texts != NULL; texts++) {
		g_autofree char *plain = g_uri_unescape_string(*texts, NULL);

		if (plain == NULL || !g_utf8_validate(plain, -1, NULL))
			return false;
		g_free(*texts);
		*texts = g_steal_pointer(&plain);
	}
	return true;
}

GStrv
input_split_path(const char *path)
{
	g_autofree char *trimmed = g_strndup(path, strlen(path) - g_str_has_suffix(path, "/"));
	g_auto(GStrv) segments = g_strsplit(trimmed, "/", -1);

	return decode_all(segments) ? g_steal_pointer(&segments) : NULL;
}

bool
input_match_path(char *const *segments, const char *pattern, const char **name)
{
	g_auto(GStrv) wanted = g_strsplit(pattern, "/", -1);
	unsigned i = 0;

	*name = NULL;
	for (; wanted[i] != NULL && segments[i] != NULL; i++) {
		if (g_str_equal(wanted[i], "*") && *segments[i] != '\0')
			*name = segments[i];
		else if (!g_str_equal(wanted[i], segments[i]))
			return false;
	}
	return wanted[i] == NULL && segments[i] == NULL;
}

GStrv
input_read_basic(VmqBytes value)
{
	g_autofree char *field = g_strndup((const char *) value.data, value.size);
	g_autofree char *pair = g_malloc0(value.size + 1);
	const size_t     skip = strlen("Basic ");
	size_t           size;

	if (field == NULL || g_ascii_strncasecmp(field, "Basic ", skip) != 0 ||
	    !vmq_base64_decode(vmq_bytes(field + skip + strspn(field + skip, " ")), BASE64_STRICT,
	                       (uint8_t *) pair, value.size, &size))
		return NULL;
	return strlen(pair) == size && strchr(pair, ':') != NULL ? g_strsplit(pair, ":", 2) : NULL;
}

/* ---- the query ---- */

static bool
read_number(const char *name, const char *value, unsigned most, guint64 *number, char **why)
{
	return (*number == 0 && g_ascii_string_to_unsigned(value, 10, 1, most, number, NULL)) ||
	       input_fail(why, "%s: give one number from 1 to %u", name, most);
}

static bool
read_client_filter(Query *query, const char *name, const char *value, char **why)
{
	if (g_str_equal(name, "username")) {
		g_ptr_array_add(query->usernames, g_strdup(value));
	} else if (g_str_equal(name, "clientid")) {
		if (!g_ptr_array_find_with_equal_func(query->client_ids, value, g_str_equal, NULL))
			g_ptr_array_add(query->client_ids, g_strdup(value));
	} else if (g_str_equal(name, "ip_address")) {
		g_autoptr(GInetAddress) address = g_inet_address_new_from_string(value);

		if (address == NULL || query->ip_address != NULL)
			return input_fail(why, "ip_address: give one IP address");
		query->ip_address = g_inet_address_to_string(address);
	} else if (g_str_equal(name, "conn_state")) {
		bool is_connected = g_str_equal(value, "connected");

		if (query->conn_state != CONN_ANY ||
		    (!is_connected && !g_str_equal(value, "disconnected")))
			return input_fail(why, "conn_state: give either connected or disconnected");
		query->conn_state = is_connected ? CONN_CONNECTED : CONN_DISCONNECTED;
	} else {
		return input_fail(why,
		                  "%.64s: the only filters are username, clientid, ip_address and "
		                  "conn_state",
		                  name);
	}
	return true;
}

static bool
read_parameter(Query *query, QueryKind kind, char *text, char **why)
{
	g_auto(GStrv) pair = g_strsplit(g_strdelimit(text, "+", ' '), "=", 2);
	bool is_decoded = decode_all(pair);

	/* Health checks add parameters of their own, such as the time. */
	if (kind == QUERY_STATUS) {
		if (is_decoded && g_str_equal(pair[0], "format"))
			query->wants_json = g_strcmp0(pair[1], "json") == 0;
		return true;
	}
	if (!is_decoded)
		return input_fail(why, "the query must be UTF-8, with escapes such as %%23");

	const char *name = pair[0], *value = pair[1] != NULL ? pair[1] : "";
	bool        has_pages = kind == QUERY_PAGE || kind == QUERY_CLIENTS;

	if (has_pages && g_str_equal(name, "page"))
		return read_number(name, value, G_MAXINT32, &query->page, why);
	if (has_pages && g_str_equal(name, "limit"))
		return read_number(name, value, LIMIT_MAX, &query->limit, why);
	if (kind != QUERY_CLIENTS)
		return input_fail(why, "%.64s: this route does not support this parameter", name);
	/* Programs have the names of EMQX's nodes in their code. */
	if (g_str_equal(name, "fields") ||
	    (g_str_equal(name, "node") && strchr(value, '@') != NULL))
		return true;
	return read_client_filter(query, name, value, why);
}

bool
input_read_query(const char *text, QueryKind kind, Query *query, char **why)
{
	g_auto(GStrv) parameters = g_strsplit(text, "&", -1);

	*query = (Query){.usernames = g_ptr_array_new_with_free_func(g_free),
	                 .client_ids = g_ptr_array_new_with_free_func(g_free)};
	for (char **at = parameters; *at != NULL; at++)
		if (**at != '\0' && !read_parameter(query, kind, *at, why))
			return false;
	query->page = MAX(query->page, 1);
	query->limit = query->limit != 0 ? query->limit : LIMIT_DEFAULT;
	return true;
}

void
input_clear_query(Query *query)
{
	g_clear_pointer(&query->usernames, g_ptr_array_unref);
	g_clear_pointer(&query->client_ids, g_ptr_array_unref);
	g_clear_pointer(&query->ip_address, g_free);
}

/* ---- the body ---- */

static bool
check_member(JsonObject *object, const Member *member, char **why)
{
	const struct {
		GType       type;
		const char *text;
	} types[] = {
		[IS_STRING] = {G_TYPE_STRING, "a string"},
		[IS_INTEGER] = {G_TYPE_INT64, "a whole number"},
		[IS_BOOLEAN] = {G_TYPE_BOOLEAN, "true or false"},
		[IS_ARRAY] = {JSON_TYPE_ARRAY, "an array"},
		[IS_OBJECT] = {JSON_TYPE_OBJECT, "an object"},
	};
	JsonNode *value = json_object_get_member(object, member->name);

	if (value == NULL || JSON_NODE_HOLDS_NULL(value)) {
		json_object_remove_member(object, member->name);
		return !member->is_required || input_fail(why, "%s: this is missing", member->name);
	}
	return member->type == IS_ANY ||
	       json_node_get_value_type(value) == types[member->type].type ||
	       input_fail(why, "%s: this must be %s", member->name, types[member->type].text);
}

bool
input_check_object(JsonNode *node, const Member *members, char **why)
{
	JsonObjectIter iter;

	if (!JSON_NODE_HOLDS_OBJECT(node))
		return input_fail(why, "a JSON object is expected");
	json_object_iter_init(&iter, json_node_get_object(node));
	for (const char *name; json_object_iter_next(&iter, &name, NULL);) {
		const Member *member = members;

		while (member->name != NULL && !g_str_equal(member->name, name))
			member++;
		if (member->name == NULL)
			return input_fail(why, "%.64s: there is no such member", name);
	}
	for (; members->name != NULL; members++)
		if (!check_member(json_node_get_object(node), members, why))
			return false;
	return true;
}
