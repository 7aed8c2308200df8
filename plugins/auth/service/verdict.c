/* SPDX-License-Identifier: Apache-2.0 */
#include "service/verdict.h"

#include "common/json.h"
#include "common/wall_clock.h"

#include <internal/mount_point.h>

#include <string.h>

#define MAX_ATTRIBUTES 4096u /* bytes of JSON */

#define UNKNOWN_FORM                                                                             \
	"its body has no form that the broker knows; say what a yes is with verdict_member and " \
	"verdict_value, or set ignore_body if status 200 always is one"
#define OTHER_FORM "its body is no answer of the broker that the option form names"
#define RESTRICTED                                                                              \
	"its body restricts the client in a way that the broker cannot apply, such as a mount " \
	"point, another topic or QoS, or a rule that vibemq-auth-http(7) does not describe"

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

/* The result `yes` is about the client. Another yes may be about the request, so it bears no unknown member. */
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

/* `object` is NULL if the text is neither an object nor a form. */
static VerdictKind
read_by_style(JsonObject *object, const char *text, VerdictStyle style)
{
	const char *yes = style == VERDICT_BY_RESULT_OK ? "ok" : "allow";
	VerdictKind kind = object != NULL ? read_members(object, yes) : read_text(text);

	if (style == VERDICT_BY_ANY_FORM || kind == VERDICT_NO)
		return kind;
	if (style == VERDICT_BY_STATUS)
		return VERDICT_YES;
	if (object == NULL)
		return VERDICT_UNCLEAR;
	if (style != VERDICT_BY_MEMBER_OK)
		return is(json_get_string(object, "result"), yes) ? kind : VERDICT_UNCLEAR;

	g_autoptr(GList) names = json_object_get_members(object);
	const GList *ok = g_list_find_custom(names, "ok", (GCompareFunc) g_ascii_strcasecmp);

	return ok != NULL
	               ? read_member("ok", json_object_get_member(object, ok->data), VERDICT_NONE)
	               : VERDICT_UNCLEAR;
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

/* What VerneMQ's "modifiers" or "topics", or a member of them, leave of a yes. JSON_OBJECT_DEPTH limits the recursion. */
static VerdictKind
read_change(const char *name, JsonNode *value, const VerdictTopic *about)
{
	g_autofree char *text = json_spell(value);
	JsonArray       *list = JSON_NODE_HOLDS_ARRAY(value) ? json_node_get_array(value) : NULL;
	bool is_same = is(name, "throttle") || (is(name, "mountpoint") && *text == '\0');

	if (is(name, "topics") && list != NULL && json_array_get_length(list) == 1)
		return read_change("modifiers", json_array_get_element(list, 0), about);
	if (is(name, "modifiers") && JSON_NODE_HOLDS_OBJECT(value) && !json_is_empty(value)) {
		VerdictKind    all = VERDICT_YES, kind;
		JsonObjectIter iter;

		json_object_iter_init(&iter, json_node_get_object(value));
		while (json_object_iter_next(&iter, &name, &value))
			all = (kind = read_change(name, value, about)) > all ? kind : all;
		return all;
	}
	if (is(name, "qos") && g_ascii_strtoll(text, NULL, 10) >= 128)
		return VERDICT_NO;
	is_same |= is(name, "topic") && g_strcmp0(text_of(value), about->topic) == 0;
	is_same |= is(name, "qos") && text[0] == '0' + about->qos && text[1] == '\0';
	is_same |= is(name, "retain") && is(text, about->retain ? "true" : "false");
	return is_same ? VERDICT_YES : VERDICT_UNCLEAR;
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

/* A limit that would be ignored must not let the client in. The caller frees what is left in *rights. */
static Verdict
limit_yes(JsonObject *object, const VerdictTopic *about, int64_t now_s, LoginRights **rights)
{
	Verdict        verdict = {.kind = VERDICT_YES};
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	json_object_iter_init_ordered(&iter, object);
	while (json_object_iter_next_ordered(&iter, &name, &value)) {
		VerdictKind left = is_restriction(name, value) ? VERDICT_UNCLEAR : VERDICT_YES;
		gint64      number;

		if (about != NULL && !json_is_empty(value) &&
		    (is(name, "modifiers") || is(name, "topics") || is(name, "topic")))
			left = read_change(name, value, about);
		if (left == VERDICT_NO)
			return (Verdict){.kind = VERDICT_NO};
		if (left == VERDICT_UNCLEAR || !login_rights_read(rights, name, value) ||
		    (about != NULL && *rights != NULL))
			return unclear(RESTRICTED);
		if (strcmp(name, "is_superuser") == 0) {
			g_autofree char *text = json_spell(value);

			verdict.is_superuser = is(text, "true") || is(text, "1");
		}
		if (!is(name, "expire_at") || JSON_NODE_HOLDS_NULL(value))
			continue;
		if (!read_whole_number(value, &number) || verdict.expires_s != 0)
			return unclear("\"expire_at\" in its body must be one whole number");
		verdict.expires_s = wall_clock_read(number);
		if (verdict.expires_s <= now_s)
			return (Verdict){.kind = VERDICT_NO};
	}
	verdict.rights = g_steal_pointer(rights);
	return verdict;
}

/* ---- client_attrs ---- */

/* A URL or the path of a folder may end in a slash, too. */
static bool
has_prefix_attribute(JsonObject *attributes)
{
	g_autoptr(GList) values = json_object_get_values(attributes);

	for (const GList *value = values; value != NULL; value = value->next) {
		const char *text = text_of(value->data);

		if (text != NULL && mount_is_valid(text) && *text != '/' &&
		    strstr(text, "://") == NULL)
			return true;
	}
	return false;
}

/* Adds the mount point in a yes to *rights. Returns why the client must be refused, or NULL. */
static const char *
read_mount(JsonObject *object, const char *name, LoginRights **rights)
{
	JsonNode   *node = object != NULL ? json_object_get_member(object, "client_attrs") : NULL;
	JsonObject *attributes =
		node != NULL && JSON_NODE_HOLDS_OBJECT(node) ? json_node_get_object(node) : NULL;

	if (name == NULL && attributes != NULL && has_prefix_attribute(attributes))
		return "client_attrs in its body has a prefix for topics; set "
		       "mount_point_attribute to the name of that attribute, or to none to "
		       "ignore all attributes";
	if (name == NULL)
		return NULL;

	const char *text = attributes != NULL ? json_get_string(attributes, name) : NULL;

	if (text == NULL)
		return VERDICT_NO_MOUNT;
	if (*text == '\0')
		return NULL;

	/* Only a plain name gets a slash. The tenant "north/x" would lie within "north". */
	g_autofree char *mount = g_strconcat(text, strchr(text, '/') == NULL ? "/" : "", NULL);

	if (!mount_is_valid(mount) || mount_names_user(mount) ||
	    mount_has_foreign_placeholder(mount) || g_regex_match_simple("\\p{Cc}", mount, 0, 0))
		return "the member of client_attrs that mount_point_attribute names must have no "
		       "slash or end with one, and have no wildcard, placeholder, control "
		       "character or leading $";
	*rights = login_rights_set_mount(*rights, mount);
	return NULL;
}

/* Returns why the client must be refused, or NULL. The service may need all of them for its denials. */
static const char *
keep_attributes(JsonObject *object, LoginRights **rights)
{
	JsonNode *node = object != NULL ? json_object_get_member(object, "client_attrs") : NULL;

	if (node == NULL || json_is_empty(node))
		return NULL;

	g_autofree char *text = json_to_string(node, FALSE);

	if (!JSON_NODE_HOLDS_OBJECT(node) || strlen(text) > MAX_ATTRIBUTES)
		return "with send_attributes, client_attrs in its body must be an object of at "
		       "most "
		       "4 KiB";
	*rights = login_rights_set_attributes(*rights, text);
	return NULL;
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

/* `object` is NULL if the body is a plain text. */
static Verdict
read_yes(JsonObject *object, const VerdictRule *rule, const VerdictTopic *about, int64_t now_s)
{
	LoginRights *unused = NULL;
	Verdict      verdict = object != NULL ? limit_yes(object, about, now_s, &unused)
	                                      : (Verdict){.kind = VERDICT_YES};
	const char  *doubt = NULL;

	login_rights_free(unused);
	/* Other brokers than EMQX 5 do not read it: it may be the member of a user of Django. */
	verdict.is_superuser &= rule->style <= VERDICT_BY_RESULT_ALLOW;
	if (verdict.kind == VERDICT_YES && about == NULL && !rule->ignores_attributes)
		doubt = read_mount(object, rule->mount_attribute, &verdict.rights);
	if (verdict.kind == VERDICT_YES && doubt == NULL && rule->keeps_attributes)
		doubt = keep_attributes(object, &verdict.rights);
	if (doubt == NULL)
		return verdict;
	login_rights_free(verdict.rights);
	return unclear(doubt);
}

static Verdict
read_no(const char *word)
{
	return (Verdict){.kind = VERDICT_NO, .abstains = is(word, "ignore") || is(word, "next")};
}

Verdict
verdict_read(VmqBytes body, const VerdictRule *rule, const VerdictTopic *about, int64_t now_s)
{
	VerdictStyle style = rule->value != NULL ? VERDICT_BY_ANY_FORM : rule->style;
	bool         is_ok = body.size == 2 && memcmp(body.data, "ok", 2) == 0;

	if (style == VERDICT_BY_TEXT_OK)
		return is_ok ? read_yes(NULL, rule, about, now_s) : read_no(NULL);
	if (body.size > 0 && !g_utf8_validate_len((const char *) body.data, body.size, NULL))
		return unclear("its body is not UTF-8");

	g_autofree char *copy = g_strndup(body.size > 0 ? (const char *) body.data : "", body.size);
	char            *text = g_str_has_prefix(copy, "\xEF\xBB\xBF") ? copy + 3 : copy;

	g_strstrip(text);
	if (rule->value != NULL && rule->member == NULL) {
		const char *whole = unquote(text);

		return g_str_equal(whole, rule->value) ? read_yes(NULL, rule, about, now_s)
		                                       : read_no(whole);
	}

	g_autoptr(JsonObject) object =
		*text == '{' ? json_read_object(vmq_bytes(text)) : read_form(text);

	if (object != NULL && *text == '{' && json_repeats_a_name(text))
		return unclear("its body has two members with one name");

	const char *word = unquote(text);
	VerdictKind kind = rule->member != NULL ? read_by_rule(object, rule)
	                                        : read_by_style(object, word, style);

	if (kind == VERDICT_UNCLEAR)
		return unclear(rule->member != NULL ? "its body lacks what verdict_member names"
		               : style == VERDICT_BY_ANY_FORM ? UNKNOWN_FORM
		                                              : OTHER_FORM);
	if (kind == VERDICT_YES)
		return read_yes(object, rule, about, now_s);
	return read_no(object != NULL ? json_get_string(object, "result") : word);
}
