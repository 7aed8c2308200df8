/* SPDX-License-Identifier: Apache-2.0 */
/* publish.c - the route of EMQX's API that publishes a message */
#include "publish.h"

#include <vibemq/log.h>

static const Member members[] = {
	{"topic", IS_STRING, true},
	{"payload", IS_STRING, true},
	{"payload_encoding", IS_STRING, false},
	{"qos", IS_INTEGER, false},
	{"retain", IS_BOOLEAN, false},
	{"clientid", IS_ANY, false},
	{"properties", IS_OBJECT, false},
	{0},
};

/* The identifier has the form of EMQX's, but names nothing in the broker. */
static void
on_published(Call *call)
{
	g_autofree char *json =
		g_strdup_printf("{\"id\":\"%016" G_GINT64_MODIFIER "X%08X%08X\"}",
	                        (guint64) g_get_real_time(), g_random_int(), g_random_int());

	if (json_object_get_boolean_member_with_default(call->first_line, "has_subscribers", true))
		call_answer(call, "200 OK", json);
	else
		call_answer(call, "202 Accepted",
		            "{\"reason_code\":16,\"message\":\"no_matching_subscribers\"}");
}

/* Accepts NULL. Members that are null do not count, nor does an empty user_properties. */
static bool
has_properties(JsonNode *node)
{
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	if (node == NULL)
		return false;
	json_object_iter_init(&iter, json_node_get_object(node));
	while (json_object_iter_next(&iter, &name, &value)) {
		bool has_no_pairs = g_str_equal(name, "user_properties") &&
		                    JSON_NODE_HOLDS_OBJECT(value) &&
		                    json_object_get_size(json_node_get_object(value)) == 0;

		if (!JSON_NODE_HOLDS_NULL(value) && !has_no_pairs)
			return true;
	}
	return false;
}

/* Many encoders break Base64 into lines. */
static char *
dup_without_space(const char *text)
{
	GString *result = g_string_new(NULL);

	for (; *text != '\0'; text++)
		if (!g_ascii_isspace(*text))
			g_string_append_c(result, *text);
	return g_string_free(result, FALSE);
}

void
publish_post(Call *call)
{
	JsonObject *body = call_check_body(call, members);

	if (body == NULL)
		return;

	const char *topic = json_object_get_string_member(body, "topic");
	const char *encoding =
		json_object_get_string_member_with_default(body, "payload_encoding", "plain");
	bool is_plain = g_str_equal(encoding, "plain");
	bool retains = json_object_get_boolean_member_with_default(body, "retain", false);
	g_autofree char *qos = g_strdup_printf("%" G_GINT64_FORMAT, survey_get_number(body, "qos"));

	if (!is_plain && !g_str_equal(encoding, "base64")) {
		call_fail(call, FAIL_BAD_REQUEST, "payload_encoding: this must be plain or base64");
	} else if (has_properties(json_object_get_member(body, "properties"))) {
		call_fail(call, FAIL_BAD_REQUEST, "properties: only /api/v1/publish supports them");
	} else if (!access_may_publish(call->holder, topic)) {
		call_fail(call, FAIL_FORBIDDEN, ACCESS_WRONG_TOPIC);
	} else {
		const char      *payload = json_object_get_string_member(body, "payload");
		g_autofree char *encoded = is_plain ? NULL : dup_without_space(payload);

		if (g_str_has_prefix(topic, "$delayed/"))
			vmq_warn_limited(600000, "http",
			                 "%s uses $delayed/, which is an ordinary topic level "
			                 "here, unlike in EMQX: messages are neither delayed nor "
			                 "passed on to the topic behind it",
			                 call->who);
		call->topics = g_strdupv(call->holder->topics);
		call_begin(call, "publish");
		call_add(call, "topic", topic);
		call_add(call, is_plain ? "payload" : "payload_base64",
		         is_plain ? payload : encoded);
		call_add(call, "qos", qos);
		call_add(call, "retain", retains ? "true" : NULL);
		call_run(call, NULL, on_published);
	}
}
