/* SPDX-License-Identifier: Apache-2.0 */
/* rules.c - translates the ACL rules that EMQX keeps for a user into a role */
#include "rules.h"

#include "strict.h"

#include <vibemq/broker.h>

static const Member list_members[] = {
	{"username", IS_STRING, true}, {"rules", IS_ARRAY, true}, {0}};
static const Member rule_members[] = {
	{"topic", IS_STRING, true}, {"permission", IS_STRING, true}, {"action", IS_STRING, true},
	{"qos", IS_ARRAY, false},   {"retain", IS_ANY, false},       {0},
};

char *
rules_name_role(const char *user)
{
	GString *name = g_string_new(RULES_ROLE_PREFIX);

	for (; *user != '\0'; user++) {
		if (*user == '%' || *user == ',')
			g_string_append_printf(name, "%%%02X", (unsigned) *user);
		else
			g_string_append_c(name, *user);
	}
	return g_string_free(name, FALSE);
}

/* Appends the filter for the topic of a rule. Returns why there is none, or NULL. */
static const char *
translate_topic(const char *topic, GString *filter)
{
	if (g_str_has_prefix(topic, "eq "))
		return "\"eq\" is not supported";
	if (!vmq_filter_is_valid(topic) || g_str_has_prefix(topic, "$share/"))
		return "the topic must be a topic filter, without $share";
	if (strpbrk(topic, ",\r\n") != NULL || g_ascii_isspace(*topic) ||
	    g_ascii_isspace(topic[strlen(topic) - 1]))
		return "a topic cannot have a comma, a line break, or a space at either end";
	if (g_str_equal(topic, EMQX_CLOSED_MARK))
		return "this topic is reserved";
	for (const char *at = topic; *at != '\0'; at++) {
		if (at[0] != '$' || at[1] != '{') {
			if (*at == '%')
				g_string_append_c(filter, '%');
			g_string_append_c(filter, *at);
		} else if (g_str_has_prefix(at, "${username}") ||
		           g_str_has_prefix(at, "${clientid}")) {
			g_string_append(filter, at[2] == 'u' ? "%u" : "%c");
			at += strcspn(at, "}");
		} else {
			return "the only placeholders are ${username} and ${clientid}";
		}
	}
	return NULL;
}

/* Whether `qos` and `retain` are absent, or have EMQX's defaults. */
static bool
is_unconditional(JsonObject *rule)
{
	JsonNode *retain = json_object_get_member(rule, "retain");
	bool      has_level[3] = {false};

	if (retain != NULL && g_strcmp0(json_node_get_string(retain), "all") != 0)
		return false;
	if (!json_object_has_member(rule, "qos"))
		return true;

	JsonArray *levels = json_object_get_array_member(rule, "qos");

	for (unsigned i = 0; i < json_array_get_length(levels); i++) {
		JsonNode *level = json_array_get_element(levels, i);

		if (json_node_get_value_type(level) != G_TYPE_INT64 ||
		    (guint64) json_node_get_int(level) > 2)
			return false;
		has_level[json_node_get_int(level)] = true;
	}
	return has_level[0] && has_level[1] && has_level[2];
}

static void
append(GString *list, const char *filter)
{
	g_string_append_printf(list, "%s%s", list->len > 0 ? "," : "", filter);
}

static const char misplaced_denial[] =
	"a deny rule must have the action all and come before every allow rule, unless the list "
	"ends with deny rules that together deny # for both actions";

/* The deny rules since the last allow rule. */
typedef struct {
	/* For each action, bit n says that they deny every topic with n + 1 levels. */
	uint64_t publish, subscribe;

	bool has_unstored; /* a role cannot hold one of them, so they must close the list */
	bool has_closed;   /* the role denies # */
} Denials;

/* Returns the bits for Denials: one for "+/+", all but the lowest for "+/+/#", and none for "a/#". */
static uint64_t
get_covered_depths(const char *filter)
{
	unsigned n = 0;

	for (; n < 63 && g_str_has_prefix(filter, "+/"); filter += 2)
		n++;
	if (g_str_equal(filter, "#"))
		return UINT64_MAX << (n > 0 ? n - 1 : 0);
	return g_str_equal(filter, "+") && n < 63 ? UINT64_C(1) << n : 0;
}

static bool
has_grants(const Rules *rules)
{
	return rules->publish->len + rules->subscribe->len > 0;
}

/* For a rule with the action all that no allow rule precedes. */
static void
add_denial(Rules *rules, Denials *denials, const char *filter)
{
	bool closes = g_str_equal(filter, "#");

	append(rules->deny, filter);
	rules->denies_any_root |= closes || *filter == '+';
	denials->has_closed |= closes;
	if (closes)
		append(rules->deny, EMQX_CLOSED_MARK);
}

/* Final denials only close the list. As filters, they would also deny what the list allows. */
static bool
end_list(Rules *rules, Denials *denials)
{
	if (!denials->has_unstored || denials->has_closed)
		return true;
	if ((denials->publish & denials->subscribe) != UINT64_MAX)
		return false;
	if (has_grants(rules))
		append(rules->deny, EMQX_CLOSED_MARK);
	else
		add_denial(rules, denials, "#");
	return true;
}

/* Returns why a role cannot express the rule, or NULL. */
static const char *
add_rule(Rules *rules, Denials *denials, JsonObject *rule)
{
	g_autoptr(GString) filter = g_string_new(NULL);
	const char *fault = translate_topic(json_object_get_string_member(rule, "topic"), filter);
	const char *permission = json_object_get_string_member(rule, "permission");
	const char *action = json_object_get_string_member(rule, "action");
	bool        is_all = g_str_equal(action, "all");
	bool        publishes = is_all || g_str_equal(action, "publish");
	bool        subscribes = is_all || g_str_equal(action, "subscribe");

	if (fault != NULL)
		return fault;
	if (!publishes && !subscribes)
		return "the action must be publish, subscribe or all";
	if (!is_unconditional(rule))
		return "a rule cannot depend on qos or retain";
	if (g_str_equal(permission, "deny")) {
		denials->publish |= publishes ? get_covered_depths(filter->str) : 0;
		denials->subscribe |= subscribes ? get_covered_depths(filter->str) : 0;
		if (is_all && !has_grants(rules))
			add_denial(rules, denials, filter->str);
		else
			denials->has_unstored = true;
		return NULL;
	}
	if (!g_str_equal(permission, "allow"))
		return "the permission must be allow or deny";
	if (denials->has_unstored)
		return misplaced_denial;
	*denials = (Denials){0};
	/* Before EMQX 5.8.3 a wildcard also matches a first level with $, but in a role it does not. */
	if (*filter->str == '$' && rules->denies_any_root)
		return "a topic that begins with $ cannot follow a deny rule that begins with a "
		       "wildcard";
	if (publishes)
		append(rules->publish, filter->str);
	if (subscribes)
		append(rules->subscribe, filter->str);
	return NULL;
}

/* Also for a rule that is malformed. */
static const char *
get_topic(JsonNode *rule)
{
	JsonNode *topic = JSON_NODE_HOLDS_OBJECT(rule)
	                          ? json_object_get_member(json_node_get_object(rule), "topic")
	                          : NULL;

	return topic != NULL && json_node_get_string(topic) != NULL ? json_node_get_string(topic)
	                                                            : "";
}

Rules *
rules_read(JsonNode *node, char **why)
{
	if (!input_check_object(node, list_members, why))
		return NULL;

	JsonArray *list = json_object_get_array_member(json_node_get_object(node), "rules");
	g_autoptr(Rules) rules = g_new(Rules, 1);

	*rules = (Rules){
		g_strdup(json_object_get_string_member(json_node_get_object(node), "username")),
		g_string_new(NULL), g_string_new(NULL), g_string_new(NULL), false};

	g_autofree char *malformed = NULL;
	const char      *fault = NULL;
	Denials          denials = {0};
	unsigned         at = 0, first_unstored = 0;

	for (unsigned i = 0; i < json_array_get_length(list) && fault == NULL; i++) {
		JsonNode *rule = json_array_get_element(list, i);

		at = i;
		first_unstored = denials.has_unstored ? first_unstored : i;
		fault = input_check_object(rule, rule_members, &malformed)
		                ? add_rule(rules, &denials, json_node_get_object(rule))
		                : malformed;
	}
	if (fault == NULL && end_list(rules, &denials))
		return g_steal_pointer(&rules);
	if (fault == NULL || fault == misplaced_denial) {
		at = first_unstored;
		fault = misplaced_denial;
	}
	input_fail(why, "rules[%u] of \"%.200s\", for the topic \"%.500s\": %s", at, rules->user,
	           get_topic(json_array_get_element(list, at)), fault);
	return NULL;
}

void
rules_free(void *data)
{
	Rules *rules = data;

	g_free(rules->user);
	g_string_free(rules->publish, TRUE);
	g_string_free(rules->subscribe, TRUE);
	g_string_free(rules->deny, TRUE);
	g_free(rules);
}

/* ---- from a role back to rules ---- */

static void
describe_rule(GString *json, const char *permission, const char *action, const char *filter)
{
	g_autoptr(GString) topic = g_string_new(NULL);

	for (const char *at = filter; *at != '\0'; at++) {
		if (*at != '%' || at[1] == '\0')
			g_string_append_c(topic, *at);
		else if (*++at == '%')
			g_string_append_c(topic, '%');
		else
			g_string_append(topic, *at == 'u' ? "${username}" : "${clientid}");
	}
	g_string_append_printf(json, "%s{\"permission\":\"%s\",\"action\":\"%s\",\"topic\":",
	                       json->str[json->len - 1] == '[' ? "" : ",", permission, action);
	strict_quote(json, topic->str);
	g_string_append_c(json, '}');
}

static bool
has(GStrv filters, const char *filter)
{
	return g_strv_contains((const char *const *) filters, filter);
}

char *
rules_describe(const char *user, const char *publish, const char *subscribe, const char *deny)
{
	g_auto(GStrv) published = g_strsplit(publish, ",", -1);
	g_auto(GStrv) subscribed = g_strsplit(subscribe, ",", -1);
	g_auto(GStrv) denied = g_strsplit(deny, ",", -1);
	GString *json = g_string_new("{\"username\":");

	strict_quote(json, user);
	g_string_append(json, ",\"rules\":[");
	for (char **at = denied; *at != NULL; at++)
		if (!g_str_equal(*at, EMQX_CLOSED_MARK))
			describe_rule(json, "deny", "all", *at);
	for (char **at = published; *at != NULL; at++)
		describe_rule(json, "allow", has(subscribed, *at) ? "all" : "publish", *at);
	for (char **at = subscribed; *at != NULL; at++)
		if (!has(published, *at))
			describe_rule(json, "allow", "subscribe", *at);
	if (has(denied, EMQX_CLOSED_MARK) && !has(denied, "#"))
		describe_rule(json, "deny", "all", "#");
	return g_string_free(g_string_append(json, "]}"), FALSE);
}
