/* SPDX-License-Identifier: Apache-2.0 */
#include "verdict.h"

#include "json.h"
#include "wall_clock.h"

#include <string.h>

static const char *const yes_words[] = {"ok",      "allow",      "allowed",       "true",
                                        "yes",     "success",    "accept",        "accepted",
                                        "granted", "authorized", "authenticated", NULL};

/* "ignore" and "next" ask for the next source, but the HTTP service is the last one. */
static const char *const no_words[] = {
	"deny",         "denied",  "ignore", "next",    "false",           "no",        "fail",
	"failed",       "failure", "error",  "reject",  "rejected",        "forbidden", "invalid",
	"unauthorized", "refuse", "refused", "unauthenticated", NULL};

/* Names of members are compared as plain_key() writes them. These have a verdict as their value. */
static const char *const verdict_keys[] = {
	"result",        "ok",         "allow",      "allowed", "success",
	"authenticated", "authorized", "authorised", "valid",   "granted",
	"verdict",       "decision",   NULL};

/* Members that have a verdict in some services, and other data in others. */
static const char *const status_keys[] = {"status", "statuscode", "code", "state",
                                          "access", "auth",       NULL};

/* With these, many services answer each request that they could process. */
static const char *const request_keys[] = {"success", "status", "statuscode",
                                           "code",    "state",  NULL};

/* Members that are false for ordinary users. */
static const char *const rank_keys[] = {"admin", "staff", "superuser", NULL};

/* Members that refuse if they are false. */
static const char *const switch_keys[] = {"active", "enabled", "accepted", "approved", NULL};

/* Members that may have a no. Their other data is no sign of a refusal. */
static const char *const data_keys[] = {"data",       "response", "action", "effect",
                                        "permission", "login",    NULL};

/* Members that hold the answer itself, while a yes beside them is about the request. */
static const char *const answer_keys[] = {"data", "response", NULL};

/* Members that refuse if they are true. */
static const char *const refusal_keys[] = {"deny", "denied", NULL};

/* The same, but if they are false they are other data. As values, these words are a no. */
static const char *const ban_keys[] = {"rejected", "forbidden", "blocked", "banned",
                                       "disabled", "locked",    "expired", "suspended",
                                       "revoked",  "inactive",  NULL};

/* Members that accompany a verdict, or explain a refusal. */
static const char *const remark_keys[] = {"message", "msg", "reason", "detail", NULL};

/* What a member whose name begins with "err" says if there is no error. */
static const char *const no_error_words[] = {"ok", "success", "none", "false", "0", NULL};

/* With one of these in front, a known name is still about the client: "account_locked". */
static const char *const subjects[] = {"access", "account", "auth", "client", "connect",
                                       "device", "login",   "mqtt", "user",   NULL};

/* Members that restrict a yes, or make it one for another client; also all that end with "acl". */
static const char *const limit_keys[] = {"acls",      "mountpoint",  "clientidoverride",
                                         "topics",    "publish",     "allowedtopics",
                                         "subscribe", "permissions", NULL};

/* Only "expire_at" is obeyed. */
static const char *const end_keys[] = {"expireat", "expiresat", "validuntil", NULL};

/* The "modifiers" of VerneMQ that only tune a connection. */
static const char *const tuning_keys[] = {"max_message_size", "max_inflight_messages",
                                          "max_message_rate", "retry_interval",
                                          "upgrade_qos",      NULL};

static bool
is_among(const char *word, const char *const *words)
{
	for (; *words != NULL; words++)
		if (g_ascii_strcasecmp(word, *words) == 0)
			return true;
	return false;
}

static VerdictKind
read_word(const char *word)
{
	if (is_among(word, yes_words))
		return VERDICT_YES;
	return is_among(word, no_words) || is_among(word, ban_keys) ? VERDICT_NO : VERDICT_UNCLEAR;
}

/* ---- objects ---- */

static VerdictKind
read_value(JsonNode *value)
{
	if (JSON_NODE_HOLDS_OBJECT(value))
		return json_object_has_member(json_node_get_object(value), "error")
		               ? VERDICT_NO
		               : VERDICT_UNCLEAR;
	if (json_node_get_value_type(value) == G_TYPE_BOOLEAN)
		return json_node_get_boolean(value) ? VERDICT_YES : VERDICT_NO;
	if (json_node_get_value_type(value) == G_TYPE_STRING)
		return read_word(json_node_get_string(value));
	return VERDICT_UNCLEAR;
}

static bool
is_empty(JsonNode *value)
{
	if (JSON_NODE_HOLDS_ARRAY(value))
		return json_array_get_length(json_node_get_array(value)) == 0;
	if (JSON_NODE_HOLDS_OBJECT(value))
		return json_object_get_size(json_node_get_object(value)) == 0;
	return JSON_NODE_HOLDS_NULL(value) || (json_node_get_value_type(value) == G_TYPE_STRING &&
	                                       *json_node_get_string(value) == '\0');
}

/* "isValid", "is_valid" and "Valid" are "valid". */
static char *
plain_key(const char *key)
{
	GString *plain = g_string_new(NULL);

	if (g_ascii_strncasecmp(key, "is", 2) == 0 && !g_ascii_islower(key[2]))
		key += 2;
	for (; *key != '\0'; key++)
		if (strchr("_- ", *key) == NULL)
			g_string_append_c(plain, g_ascii_tolower(*key));
	return g_string_free(plain, FALSE);
}

static bool
has_part_among(const char *key, const char *const *words)
{
	for (; *words != NULL; words++)
		if (g_str_has_prefix(key, *words) || g_str_has_suffix(key, *words))
			return true;
	return false;
}

static bool
is_number_in(JsonNode *value, int64_t least, int64_t most)
{
	return json_node_get_value_type(value) == G_TYPE_INT64 &&
	       json_node_get_int(value) >= least && json_node_get_int(value) <= most;
}

/* "" if it is no string. */
static const char *
text_of(JsonNode *value)
{
	return json_node_get_value_type(value) == G_TYPE_STRING ? json_node_get_string(value) : "";
}

/* A column of a database is true if it is not 0. A form has it as text. */
static VerdictKind
read_flag(JsonNode *value)
{
	if (json_node_get_value_type(value) == G_TYPE_INT64)
		return json_node_get_int(value) != 0 ? VERDICT_YES : VERDICT_NO;
	if (g_str_equal(text_of(value), "1"))
		return VERDICT_YES;
	return is_empty(value) || g_str_equal(text_of(value), "0") ? VERDICT_NO : read_value(value);
}

/* Of a member that refuses if it is true. */
static VerdictKind
read_ban(JsonNode *value, VerdictKind if_false)
{
	VerdictKind kind = is_among(text_of(value), ban_keys) ? VERDICT_YES : read_flag(value);

	if (kind == VERDICT_UNCLEAR)
		return kind;
	return kind == VERDICT_YES ? VERDICT_NO : if_false;
}

static VerdictKind
read_error(JsonNode *value)
{
	bool is_false =
		json_node_get_value_type(value) == G_TYPE_BOOLEAN && !json_node_get_boolean(value);

	if (is_empty(value))
		return VERDICT_NONE;
	return is_false || is_number_in(value, 0, 0) || is_among(text_of(value), no_error_words)
	               ? VERDICT_VAGUE
	               : VERDICT_UNCLEAR;
}

/* Numbers are taken for a status of HTTP, or the code 0. An inner object may have any status. */
static VerdictKind
read_status(const char *key, JsonNode *value, bool is_inner)
{
	VerdictKind kind = read_value(value);

	if (kind != VERDICT_UNCLEAR || is_number_in(value, 400, 599))
		return kind;
	if (is_inner || is_empty(value) || JSON_NODE_HOLDS_OBJECT(value) ||
	    is_number_in(value, 200, 299) || g_ascii_strcasecmp(text_of(value), "active") == 0 ||
	    (g_str_has_suffix(key, "code") && is_number_in(value, 0, 0)))
		return VERDICT_VAGUE;
	return VERDICT_UNCLEAR;
}

static VerdictKind
read_switch(const char *key, JsonNode *value)
{
	VerdictKind kind = is_empty(value) ? VERDICT_UNCLEAR : read_flag(value);

	if (kind != VERDICT_YES)
		return kind;
	if (!g_str_equal(key, "active"))
		return VERDICT_NONE;
	return read_value(value) == VERDICT_YES ? VERDICT_YES : VERDICT_VAGUE; /* RFC 7662 */
}

static bool
only_tunes(JsonNode *modifiers)
{
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	if (!JSON_NODE_HOLDS_OBJECT(modifiers))
		return is_empty(modifiers);
	json_object_iter_init(&iter, json_node_get_object(modifiers));
	while (json_object_iter_next(&iter, &name, &value))
		if (!is_among(name, tuning_keys) && !is_empty(value))
			return false;
	return true;
}

/* An empty "acl" of EMQX restricts nothing, but an empty "publish_acl" of VerneMQ permits nothing. */
static bool
is_limit(const char *key, JsonNode *value)
{
	if (g_str_equal(key, "modifiers"))
		return !only_tunes(value);
	if (g_str_equal(key, "acl") || is_among(key, limit_keys))
		return !is_empty(value);
	return g_str_has_suffix(key, "acl") && !JSON_NODE_HOLDS_NULL(value);
}

static VerdictKind
read_known(const char *key, JsonNode *value, bool is_inner)
{
	VerdictKind kind = read_value(value);

	if (is_limit(key, value))
		return VERDICT_LIMITED;
	if (is_among(key, verdict_keys))
		return kind;
	if (is_among(key, refusal_keys))
		return read_ban(value, VERDICT_VAGUE);
	if (is_among(key, ban_keys))
		return read_ban(value, VERDICT_NONE);
	if (is_among(key, switch_keys))
		return read_switch(key, value);
	if (is_among(key, status_keys))
		return read_status(key, value, is_inner);
	if (g_str_has_prefix(key, "err"))
		return read_error(value);
	if (is_among(key, remark_keys) && read_word(text_of(value)) == VERDICT_NO)
		return VERDICT_UNCLEAR;
	if (is_among(key, remark_keys) || g_str_equal(key, "superuser"))
		return is_empty(value) ? VERDICT_NONE : VERDICT_VAGUE;
	if (is_among(key, answer_keys) && !is_inner && JSON_NODE_HOLDS_VALUE(value) &&
	    !is_empty(value) && kind == VERDICT_UNCLEAR)
		return kind;
	return is_among(key, data_keys) && kind == VERDICT_NO && !JSON_NODE_HOLDS_OBJECT(value)
	               ? VERDICT_NO
	               : VERDICT_NONE;
}

static bool
refuses_after(const char *const *prefixes, const char *key, JsonNode *value)
{
	for (; *prefixes != NULL; prefixes++)
		if (g_str_has_prefix(key, *prefixes) &&
		    read_known(key + strlen(*prefixes), value, true) > VERDICT_YES)
			return true;
	return false;
}

static VerdictKind
read_named(const char *key, JsonNode *value, bool is_inner)
{
	VerdictKind kind = read_known(key, value, is_inner);

	if (kind != VERDICT_NONE)
		return kind;
	if (refuses_after(subjects, key, value))
		return VERDICT_UNCLEAR;
	if (read_value(value) != VERDICT_NO || JSON_NODE_HOLDS_OBJECT(value))
		return VERDICT_NONE;
	if (has_part_among(key, verdict_keys) || has_part_among(key, status_keys) ||
	    g_str_has_prefix(key, "active") || g_str_has_suffix(key, "active"))
		return VERDICT_VAGUE;
	return VERDICT_NONE;
}

static VerdictKind
read_member(const char *name, JsonNode *value)
{
	g_autofree char *key = plain_key(name);

	if (is_among(key, end_keys) && !g_str_equal(name, "expire_at") && !is_empty(value))
		return VERDICT_LIMITED;
	return read_named(key, value, false);
}

/* What an inner member says: it can only speak against the client. */
static VerdictKind
read_inner_member(const char *name, JsonNode *value)
{
	g_autofree char *key = plain_key(name);
	VerdictKind      kind = read_named(key, value, true);

	return kind > VERDICT_YES ? kind : VERDICT_NONE;
}

/* Adds the values of the members to `inner`, but for restrictions and the attributes of EMQX. */
static VerdictKind
read_members(JsonObject *object, VerdictKind (*read)(const char *name, JsonNode *value),
             GPtrArray  *inner)
{
	VerdictKind    all = VERDICT_NONE;
	JsonObjectIter iter;
	const char    *key;
	JsonNode      *value;

	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &key, &value)) {
		VerdictKind kind = read(key, value);

		all = MAX(all, kind);
		if (!g_str_equal(key, "client_attrs") && kind != VERDICT_LIMITED)
			g_ptr_array_add(inner, value);
	}
	return all;
}

/* In {"status":"ok","data":{"allow":false}} the outer word is about the request. */
static VerdictKind
read_levels(JsonObject *object, GPtrArray *inner)
{
	VerdictKind all = read_members(object, read_member, inner);

	for (unsigned i = 0; i < inner->len; i++) {
		JsonNode  *node = inner->pdata[i];
		JsonArray *array = JSON_NODE_HOLDS_ARRAY(node) ? json_node_get_array(node) : NULL;

		for (unsigned k = 0; array != NULL && k < json_array_get_length(array); k++)
			g_ptr_array_add(inner, json_array_get_element(array, k));
		if (!JSON_NODE_HOLDS_OBJECT(node))
			continue;

		VerdictKind kind =
			read_members(json_node_get_object(node), read_inner_member, inner);

		all = MAX(all, kind);
	}
	return all;
}

/* ---- a yes that may only be about the request ---- */

typedef bool MemberTest(const char *key, JsonNode *value);

static bool
has_member(JsonObject *object, MemberTest *test)
{
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init(&iter, object);
	while (json_object_iter_next(&iter, &name, &value)) {
		g_autofree char *key = plain_key(name);

		if (test(key, value))
			return true;
	}
	return false;
}

static bool
is_plain_yes(const char *key, JsonNode *value)
{
	return !is_among(key, request_keys) && read_known(key, value, false) == VERDICT_YES;
}

/* A user may be "active" and have given a wrong password. */
static bool
is_inner_yes(const char *key, JsonNode *value)
{
	return is_among(key, verdict_keys) && is_plain_yes(key, value);
}

static bool
is_or_holds_yes(const char *key, JsonNode *value)
{
	if (is_among(key, answer_keys) && JSON_NODE_HOLDS_OBJECT(value))
		return has_member(json_node_get_object(value), is_inner_yes);
	return is_plain_yes(key, value);
}

static bool
has_no_word(JsonArray *array)
{
	for (unsigned i = 0; i < json_array_get_length(array); i++)
		if (read_word(text_of(json_array_get_element(array, i))) == VERDICT_NO)
			return true;
	return false;
}

/* Whether it could be a refusal in the service's own words. */
static bool
may_refuse(const char *key, JsonNode *value)
{
	if (g_str_equal(key, "status"))
		return read_status(key, value, false) > VERDICT_YES && !is_number_in(value, 1, 1) &&
		       !is_among(text_of(value), switch_keys);
	if (JSON_NODE_HOLDS_NULL(value))
		return is_among(key, subjects);
	if (JSON_NODE_HOLDS_ARRAY(value))
		return has_no_word(json_node_get_array(value));
	if (JSON_NODE_HOLDS_OBJECT(value) || g_str_has_prefix(key, "err") ||
	    has_part_among(key, rank_keys))
		return false;
	if (has_part_among(key, refusal_keys) || has_part_among(key, ban_keys))
		return read_ban(value, VERDICT_NONE) == VERDICT_NO;
	return read_value(value) == VERDICT_NO;
}

/* As in {"success":true,"verified":false}. `inner` has the values at all levels. */
static bool
may_hide_a_no(JsonObject *object, const GPtrArray *inner)
{
	if (has_member(object, is_or_holds_yes))
		return false;
	for (unsigned i = 0; i < inner->len; i++) {
		JsonNode *node = inner->pdata[i];

		if (JSON_NODE_HOLDS_OBJECT(node) &&
		    has_member(json_node_get_object(node), may_refuse))
			return true;
	}
	return has_member(object, may_refuse);
}

/* ---- the whole answer ---- */

static Verdict
unclear(const char *doubt)
{
	return (Verdict){.kind = VERDICT_UNCLEAR, .doubt = doubt};
}

/* A limit that would be ignored must not let the client in. */
static Verdict
read_object(JsonObject *object, int64_t now_s)
{
	g_autoptr(GPtrArray) inner = g_ptr_array_new(); /* the values at all levels */
	VerdictKind kind = read_levels(object, inner);
	JsonNode   *end = json_object_get_member(object, "expire_at");

	if (kind == VERDICT_VAGUE || kind == VERDICT_UNCLEAR)
		return unclear("its body is neither a yes nor a no that the broker knows");
	if (kind == VERDICT_NO)
		return (Verdict){.kind = kind};
	if (kind == VERDICT_LIMITED)
		return unclear("its body restricts the client in a way that the broker cannot "
		               "apply, such as \"acl\" or \"modifiers\"");

	Verdict verdict = {.kind = kind,
	                   .has_other_data = kind == VERDICT_NONE ? json_object_get_size(object) > 0
	                                                          : may_hide_a_no(object, inner)};

	if (end == NULL || JSON_NODE_HOLDS_NULL(end))
		return verdict;
	if (json_node_get_value_type(end) != G_TYPE_INT64)
		return unclear("\"expire_at\" in its body is not a number of seconds");
	verdict.expires_s = wall_clock_read(json_node_get_int(end));
	return verdict.expires_s > now_s ? verdict : (Verdict){.kind = VERDICT_NO};
}

/* ---- text ---- */

/* "result=allow&is_superuser=false"; NULL if it is no form with a result. */
static JsonObject *
read_form(const char *text)
{
	g_autoptr(GHashTable) form = g_uri_parse_params(text, -1, "&", G_URI_PARAMS_WWW_FORM, NULL);
	GHashTableIter iter;
	gpointer       key, value;

	if (form == NULL || !g_hash_table_contains(form, "result"))
		return NULL;

	JsonObject *object = json_object_new();

	g_hash_table_iter_init(&iter, form);
	while (g_hash_table_iter_next(&iter, &key, &value))
		json_object_set_string_member(object, key, value);
	return object;
}

static bool
repeats_result(const char *form)
{
	GUriParamsIter iter;
	unsigned       n = 0;

	g_uri_params_iter_init(&iter, form, -1, "&", G_URI_PARAMS_WWW_FORM);
	for (char *name; g_uri_params_iter_next(&iter, &name, NULL, NULL); g_free(name))
		n += g_str_equal(name, "result");
	return n > 1;
}

/* RabbitMQ: "allow administrator management". Other words may be the reason for a refusal. */
static bool
are_tags(const char *text)
{
	static const char *const tags[] = {"administrator", "impersonator", "management",
	                                   "monitoring",    "policymaker",  NULL};
	g_auto(GStrv) words = g_strsplit(text, " ", -1);

	for (char **word = words; *word != NULL; word++)
		if (!is_among(*word, tags))
			return false;
	return true;
}

static VerdictKind
read_text(char *text)
{
	size_t size = strlen(text);

	if (size == 0)
		return VERDICT_NONE;
	if (g_str_has_prefix(text, "allow ") && are_tags(text + strlen("allow ")))
		return VERDICT_YES;
	if (size >= 2 && text[0] == '"' && text[size - 1] == '"') { /* a string of JSON */
		text[size - 1] = '\0';
		text++;
	}
	return read_word(text);
}

Verdict
verdict_read(VmqBytes body, int64_t now_s)
{
	if (body.size == 0)
		return (Verdict){.kind = VERDICT_NONE};
	if (!g_utf8_validate_len((const char *) body.data, body.size, NULL))
		return unclear("its body is not UTF-8");

	g_autofree char *copy = g_strndup((const char *) body.data, body.size);
	char            *text = g_str_has_prefix(copy, "\xEF\xBB\xBF") ? copy + 3 : copy;

	g_strstrip(text);

	g_autoptr(JsonObject) object =
		*text == '{' ? json_read_object(vmq_bytes(text)) : read_form(text);

	if (object != NULL && (*text == '{' ? json_repeats_a_name(text) : repeats_result(text)))
		return unclear("its body has two members with one name");
	if (object != NULL)
		return read_object(object, now_s);

	VerdictKind kind = read_text(text);

	/* For mosquitto-go-auth, any other text is the reason for a refusal. */
	return kind == VERDICT_UNCLEAR
	               ? unclear("its body is neither a JSON object nor a word like ok or deny")
	               : (Verdict){.kind = kind};
}
