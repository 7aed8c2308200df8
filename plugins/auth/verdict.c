/* SPDX-License-Identifier: Apache-2.0 */
#include "verdict.h"

#include "json.h"
#include "wall_clock.h"

#include <string.h>

#define UNKNOWN_FORM                                                                              \
	"its body has no form that the broker knows; say what a yes is with verdict_member and " \
	"verdict_value, or set ignore_body if status 200 always is one"
#define RESTRICTED                                                                              \
	"its body restricts the client in a way that the broker cannot apply, such as a mount " \
	"point, \"modifiers\", or a rule that vibemq-auth(7) does not describe"
#define OTHER_FORM "its body is no answer of the broker that the option form names"

static Verdict
unclear(const char *doubt)
{
	return (Verdict){.kind = VERDICT_UNCLEAR, .doubt = doubt};
}

/* In any case, as Go compares the names of members. */
static bool
is(const char *word, const char *other)
{
	return word != NULL && g_ascii_strcasecmp(word, other) == 0;
}

static bool
is_among(const char *word, const char *const *words)
{
	for (; *words != NULL; words++)
		if (is(word, *words))
			return true;
	return false;
}

/* NULL if it is no string. */
static const char *
text_of(JsonNode *value)
{
	return json_node_get_value_type(value) == G_TYPE_STRING ? json_node_get_string(value)
	                                                        : NULL;
}

/* ---- the documented forms ---- */

/* "ignore" and "next" ask for the next source, but the HTTP service is the last one. */
static VerdictKind
read_word(const char *word)
{
	if (is(word, "allow") || is(word, "ok"))
		return VERDICT_YES;
	return is(word, "deny") || is(word, "ignore") || is(word, "next") ? VERDICT_NO
	                                                                  : VERDICT_UNCLEAR;
}

/* RabbitMQ: "allow administrator management". Other words may be the reason for a refusal. */
static VerdictKind
read_text(const char *text)
{
	static const char *const tags[] = {"administrator", "impersonator", "management",
	                                   "monitoring",    "policymaker",  NULL};

	if (*text == '\0' || is(text, "true"))
		return VERDICT_YES;
	if (is(text, "false"))
		return VERDICT_NO;
	if (!g_str_has_prefix(text, "allow "))
		return read_word(text);

	g_auto(GStrv) words = g_strsplit(text + strlen("allow "), " ", -1);

	for (char **word = words; *word != NULL; word++)
		if (!is_among(*word, tags))
			return VERDICT_UNCLEAR;
	return VERDICT_YES;
}

/* Whether a member that no broker defines reads as a refusal: "allow":false, "is_banned":1. */
static bool
contradicts(const char *name, JsonNode *value)
{
	static const char *const grants[] = {"allow",   "allowed",       "accept",     "accepted",
	                                     "active",  "authenticated", "authorised", "authorized",
	                                     "enabled", "granted",       "permit",     "permitted",
	                                     "success", "valid",         NULL};
	static const char *const refusals[] = {
		"deny",   "denied", "banned",   "blocked", "disabled",     "expired", "forbidden",
		"locked", "reject", "rejected", "revoked", "unauthorized", NULL};
	static const char *const verdicts[] = {"access", "action",  "decision", "effect",
	                                       "status", "verdict", NULL};
	static const char *const yes[] = {"true", "1", "yes", NULL};
	static const char *const no[] = {"false", "0", "no", NULL};
	g_autofree char         *text = json_spell(value);

	if (g_ascii_strncasecmp(name, "is", 2) == 0)
		name += name[2] == '_' ? 3 : 2;
	if (is_among(name, grants))
		return !is_among(text, yes);
	if (is_among(name, refusals))
		return !is_among(text, no) && !json_is_empty(value);
	return is_among(name, verdicts) && (is_among(text, refusals) || is(text, "false"));
}

static VerdictKind
read_member(const char *name, JsonNode *value, VerdictKind if_unknown)
{
	static const char *const companions[] = {
		"is_superuser", "client_attrs",  "expire_at", "acl",
		"publish_acl",  "subscribe_acl", "modifiers", NULL};

	if (is(name, "result") && JSON_NODE_HOLDS_OBJECT(value))
		return json_object_has_member(json_node_get_object(value), "error")
		               ? VERDICT_NO
		               : VERDICT_UNCLEAR;
	if (is(name, "result"))
		return read_word(text_of(value));
	if (is(name, "ok") && json_node_get_value_type(value) == G_TYPE_BOOLEAN)
		return json_node_get_boolean(value) ? VERDICT_YES : VERDICT_NO;
	if (is(name, "ok") || is(name, "error"))
		return is(name, "error") && json_is_empty(value) ? VERDICT_NONE : VERDICT_UNCLEAR;
	if (contradicts(name, value))
		return VERDICT_UNCLEAR;
	return is_among(name, companions) ? VERDICT_NONE : if_unknown;
}

/*
 * `yes` is the result that can only be about the client. Any other yes may be about the request, so it
 * bears no unknown member.
 */
static VerdictKind
read_members(JsonObject *object, const char *yes)
{
	bool           is_explicit = is(json_get_string(object, "result"), yes);
	VerdictKind    all = json_object_get_size(object) == 0 ? VERDICT_YES : VERDICT_NONE;
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &name, &value)) {
		VerdictKind kind =
			read_member(name, value, is_explicit ? VERDICT_NONE : VERDICT_UNCLEAR);

		all = MAX(all, kind);
	}
	return all == VERDICT_NONE ? VERDICT_UNCLEAR : all;
}

/* ---- the form of one broker ---- */

static VerdictKind
read_member_ok(JsonObject *object)
{
	VerdictKind    all = VERDICT_NONE;
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &name, &value))
		if (is(name, "ok"))
			all = MAX(all, read_member(name, value, VERDICT_NONE));
	return all == VERDICT_NONE ? VERDICT_UNCLEAR : all;
}

/* `object` is NULL if the text is neither an object nor a form. */
static VerdictKind
read_by_style(JsonObject *object, const char *text, VerdictStyle style)
{
	const char *yes = style == VERDICT_BY_RESULT_OK ? "ok" : "allow";
	VerdictKind kind = object != NULL ? read_members(object, yes) : read_text(text);

	if (style == VERDICT_BY_ANY_FORM)
		return kind;
	if (style == VERDICT_BY_STATUS)
		return kind == VERDICT_NO ? VERDICT_NO : VERDICT_YES;
	if (style == VERDICT_BY_MEMBER_OK)
		return object != NULL ? read_member_ok(object) : VERDICT_UNCLEAR;
	if (kind == VERDICT_YES &&
	    (object == NULL || g_strcmp0(json_get_string(object, "result"), yes) != 0))
		return VERDICT_UNCLEAR;
	return kind;
}

/* ---- the operator's rule ---- */

static VerdictKind
read_by_rule(JsonObject *object, const VerdictRule *rule)
{
	g_auto(GStrv) path = g_strsplit(rule->member, ".", -1);
	JsonNode *value = NULL;

	for (char **name = path; *name != NULL; name++) {
		value = object != NULL ? json_object_get_member(object, *name) : NULL;
		object = value != NULL && JSON_NODE_HOLDS_OBJECT(value)
		                 ? json_node_get_object(value)
		                 : NULL;
	}
	if (value == NULL)
		return VERDICT_UNCLEAR;

	g_autofree char *text = json_spell(value);

	return g_strcmp0(text, rule->value) == 0 ? VERDICT_YES : VERDICT_NO;
}

/* ---- what limits a yes ---- */

static bool
only_tunes(JsonNode *modifiers)
{
	static const char *const tuning[] = {"max_message_size", "max_inflight_messages",
	                                     "max_message_rate", "retry_interval",
	                                     "upgrade_qos",      NULL};
	JsonObjectIter           iter;
	const char              *name;
	JsonNode                *value;

	if (!JSON_NODE_HOLDS_OBJECT(modifiers))
		return json_is_empty(modifiers);
	json_object_iter_init(&iter, json_node_get_object(modifiers));
	while (json_object_iter_next(&iter, &name, &value))
		if (!is_among(name, tuning) && !json_is_empty(value))
			return false;
	return true;
}

static bool
is_restriction(const char *name, JsonNode *value)
{
	if (is(name, "modifiers"))
		return !only_tunes(value);
	return (is(name, "clientid_override") || is(name, "mountpoint")) && !json_is_empty(value);
}

/* What a member of VerneMQ's "modifiers" or of an item of "topics" does to the question. */
static VerdictKind
read_change(const char *name, JsonNode *value, const VerdictTopic *about)
{
	g_autofree char *text = json_spell(value);
	bool             is_same;

	if (is(name, "qos") && json_node_get_value_type(value) == G_TYPE_INT64 &&
	    json_node_get_int(value) >= 128)
		return VERDICT_NO;
	if (is(name, "topic"))
		is_same = g_strcmp0(text_of(value), about->topic) == 0;
	else if (is(name, "qos"))
		is_same = text[0] == '0' + about->qos && text[1] == '\0';
	else if (is(name, "retain"))
		is_same = is(text, about->retain ? "true" : "false");
	else if (is(name, "no_local") || is(name, "rap") || is(name, "retain_handling"))
		is_same = is(text, "false") || is(text, "send_retain");
	else /* the service has not seen the payload, so even an empty one replaces it */
		is_same = is(name, "throttle") ||
		          (json_is_empty(value) && !is(name, "payload") && !is(name, "topics"));
	return is_same ? VERDICT_YES : VERDICT_UNCLEAR;
}

/* `skipped` is a member that the caller reads; NULL: none. */
static VerdictKind
read_changes(JsonNode *changes, const char *skipped, const VerdictTopic *about)
{
	VerdictKind    all = VERDICT_YES;
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	if (!JSON_NODE_HOLDS_OBJECT(changes))
		return VERDICT_UNCLEAR;
	json_object_iter_init(&iter, json_node_get_object(changes));
	while (json_object_iter_next(&iter, &name, &value)) {
		VerdictKind kind = g_strcmp0(name, skipped) == 0 ? VERDICT_YES
		                                                 : read_change(name, value, about);

		all = MAX(all, kind);
	}
	return all;
}

/* One filter was asked about, so the list must have just that one. */
static VerdictKind
read_topics(JsonNode *list, const VerdictTopic *about)
{
	if (!JSON_NODE_HOLDS_ARRAY(list) || json_array_get_length(json_node_get_array(list)) != 1)
		return VERDICT_UNCLEAR;

	JsonNode *item = json_array_get_element(json_node_get_array(list), 0);

	return json_is_empty(item) ? VERDICT_UNCLEAR : read_changes(item, NULL, about);
}

/* What one member of a yes about a topic leaves of it. */
static VerdictKind
read_rewrite(const char *name, JsonNode *value, const VerdictTopic *about)
{
	if (json_is_empty(value))
		return VERDICT_YES;
	if (is(name, "topics"))
		return read_topics(value, about);
	if (is(name, "topic"))
		return read_change(name, value, about);
	if (!is(name, "modifiers"))
		return is_restriction(name, value) ? VERDICT_UNCLEAR : VERDICT_YES;
	if (!JSON_NODE_HOLDS_OBJECT(value))
		return VERDICT_UNCLEAR;

	JsonNode   *topics = json_object_get_member(json_node_get_object(value), "topics");
	VerdictKind of_topics = topics != NULL ? read_topics(topics, about) : VERDICT_YES;
	VerdictKind of_others = read_changes(value, "topics", about);

	return MAX(of_topics, of_others);
}

static bool
is_true(JsonNode *value)
{
	g_autofree char *text = json_spell(value);

	return is(text, "true") || is(text, "1");
}

/* Also from digits in a string, as a form has only strings. */
static bool
read_whole_number(JsonNode *value, gint64 *number)
{
	if (text_of(value) != NULL)
		return g_ascii_string_to_signed(text_of(value), 10, 0, INT64_MAX, number, NULL);
	if (json_node_get_value_type(value) != G_TYPE_INT64)
		return false;
	*number = json_node_get_int(value);
	return true;
}

/* A limit that would be ignored must not let the client in. */
static Verdict
limit_yes(JsonObject *object, const VerdictTopic *about, int64_t now_s)
{
	Verdict        verdict = {.kind = VERDICT_YES};
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &name, &value)) {
		VerdictKind left = about != NULL ? read_rewrite(name, value, about) : VERDICT_YES;
		gint64      number;

		if (left == VERDICT_NO)
			return (Verdict){.kind = VERDICT_NO};
		if (left == VERDICT_UNCLEAR)
			return unclear("its body changes the topic, the QoS or the message, which "
			               "the broker cannot do");
		if (about == NULL && is_restriction(name, value))
			return unclear(RESTRICTED);
		verdict.is_superuser |= strcmp(name, "is_superuser") == 0 && is_true(value);
		if (!is(name, "expire_at") || JSON_NODE_HOLDS_NULL(value))
			continue;
		if (!read_whole_number(value, &number) || verdict.expires_s != 0)
			return unclear("\"expire_at\" in its body must be one whole number");
		verdict.expires_s = wall_clock_read(number);
		if (verdict.expires_s <= now_s)
			return (Verdict){.kind = VERDICT_NO};
	}
	if (!login_rights_read(object, &verdict.rights))
		return unclear(RESTRICTED);
	if (about == NULL || verdict.rights == NULL)
		return verdict;
	login_rights_free(verdict.rights);
	return unclear("its body has rules, which only the answer to a login may have");
}

/* ---- the whole answer ---- */

/* "result=allow&is_superuser=false"; NULL if it is no form, or repeats a name. */
static JsonObject *
read_form(const char *text)
{
	g_autoptr(JsonObject) object = json_object_new();
	g_autoptr(GError) error = NULL;
	GUriParamsIter iter;

	g_uri_params_iter_init(&iter, text, -1, "&", G_URI_PARAMS_WWW_FORM);
	for (;;) {
		g_autofree char *name = NULL, *value = NULL;

		if (!g_uri_params_iter_next(&iter, &name, &value, &error))
			break;
		if (json_object_has_member(object, name))
			return NULL;
		json_object_set_string_member(object, name, value);
	}
	return error == NULL && json_object_get_size(object) > 0 ? g_steal_pointer(&object) : NULL;
}

/* Without the quotes of a string of JSON. */
static const char *
unquote(char *text)
{
	size_t size = strlen(text);

	if (size <= 2 || text[0] != '"' || text[size - 1] != '"')
		return text;
	text[size - 1] = '\0';
	return text + 1;
}

Verdict
verdict_read(VmqBytes body, const VerdictRule *rule, const VerdictTopic *about, int64_t now_s)
{
	VerdictStyle style = rule->value != NULL ? VERDICT_BY_ANY_FORM : rule->style;

	if (style == VERDICT_BY_TEXT_OK)
		return (Verdict){.kind = body.size == 2 && memcmp(body.data, "ok", 2) == 0
		                                 ? VERDICT_YES
		                                 : VERDICT_NO};
	if (body.size > 0 && !g_utf8_validate_len((const char *) body.data, body.size, NULL))
		return style == VERDICT_BY_STATUS ? (Verdict){.kind = VERDICT_YES}
		                                  : unclear("its body is not UTF-8");

	g_autofree char *copy = g_strndup(body.size > 0 ? (const char *) body.data : "", body.size);
	char            *text = g_str_has_prefix(copy, "\xEF\xBB\xBF") ? copy + 3 : copy;

	g_strstrip(text);
	if (rule->value != NULL && rule->member == NULL)
		return (Verdict){.kind = g_str_equal(unquote(text), rule->value) ? VERDICT_YES
		                                                                 : VERDICT_NO};

	g_autoptr(JsonObject) object =
		*text == '{' ? json_read_object(vmq_bytes(text)) : read_form(text);

	if (object != NULL && *text == '{' && json_repeats_a_name(text))
		return unclear("its body has two members with one name");

	VerdictKind kind = rule->member != NULL ? read_by_rule(object, rule)
	                                        : read_by_style(object, unquote(text), style);

	if (kind == VERDICT_UNCLEAR)
		return unclear(rule->member != NULL ? "its body lacks what verdict_member names"
		               : style == VERDICT_BY_ANY_FORM ? UNKNOWN_FORM
		                                              : OTHER_FORM);
	if (kind != VERDICT_YES || object == NULL)
		return (Verdict){.kind = kind};
	if (style != VERDICT_BY_STATUS && style != VERDICT_BY_MEMBER_OK)
		return limit_yes(object, about, now_s);

	/* Other members are the application's own here, such as is_superuser in a user of Django. */
	const char *mount = json_get_string(object, "mountpoint"); /* of EMQX 4 */

	return mount != NULL && *mount != '\0' ? unclear(RESTRICTED)
	                                       : (Verdict){.kind = VERDICT_YES};
}
