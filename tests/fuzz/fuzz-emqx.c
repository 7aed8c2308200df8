/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-emqx.c - reads any bytes as the path, query, credentials and body of a request for EMQX's API
 *
 * A rule that is accepted must become one filter, which the auth plugin takes as it is.
 */
#include "emqx/rules.h"
#include "rights/filter.h"
#include "strict.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_target(const char *text)
{
	g_auto(GStrv) segments = input_split_path(text);
	g_autofree char *why = NULL;
	const char      *name;
	Query            query;

	if (segments != NULL && input_match_path(segments, "users/*", &name)) {
		g_autofree char *role = rules_name_role(name);
		g_autofree char *again =
			g_uri_unescape_string(role + strlen(RULES_ROLE_PREFIX), NULL);

		g_assert(*name != '\0' && strchr(role, ',') == NULL && g_str_equal(again, name));
	}
	if (input_read_query(text, QUERY_CLIENTS, &query, &why))
		g_assert(query.page >= 1 && query.limit >= 1 && query.limit <= 10000);
	else
		g_assert(why != NULL);
	input_clear_query(&query);
}

static unsigned
check_filters(const GString *list)
{
	g_auto(GStrv) filters = g_strsplit(list->str, ",", -1);

	for (char **filter = filters; *filter != NULL; filter++) {
		g_autofree char *compiled = filter_compile(*filter, NULL);
		g_autofree char *stripped = g_strstrip(g_strdup(*filter));

		g_assert(compiled != NULL || strlen(*filter) > UINT16_MAX);
		g_assert(g_str_equal(stripped, *filter) && strchr(*filter, '\n') == NULL);
	}
	return g_strv_length(filters);
}

static void
check_body(JsonNode *body)
{
	static const Member members[] = {{"topic", IS_STRING, true},
	                                 {"qos", IS_INTEGER, false},
	                                 {"retain", IS_BOOLEAN, false},
	                                 {"properties", IS_OBJECT, false},
	                                 {0}};

	g_autofree char *why = NULL, *why_no_message = NULL;
	g_autoptr(Rules) rules = rules_read(body, &why);

	if (input_check_object(body, members, &why_no_message))
		g_assert(json_object_get_string_member(json_node_get_object(body), "topic") !=
		         NULL);
	g_assert((rules == NULL) == (why != NULL));
	if (rules == NULL)
		return;

	JsonArray *list = json_object_get_array_member(json_node_get_object(body), "rules");

	g_assert(check_filters(rules->publish) <= json_array_get_length(list));
	g_assert(check_filters(rules->subscribe) <= json_array_get_length(list));
	check_filters(rules->deny);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size), *why = NULL;
	g_auto(GStrv) pair = input_read_basic((VmqBytes){data, size});
	g_autoptr(JsonNode) body = strict_parse((VmqBytes){data, size}, &why);

	g_assert(pair == NULL || g_strv_length(pair) == 2);
	check_target(text);
	if (body != NULL)
		check_body(body);
	return 0;
}
