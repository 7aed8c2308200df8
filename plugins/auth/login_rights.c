/* SPDX-License-Identifier: Apache-2.0 */
#include "login_rights.h"

#include <string.h>

#define ANY_QOS     7u
#define ANY_RETAIN  3u
#define PUBLISH     (1u << VMQ_ACCESS_PUBLISH)
#define SUBSCRIBE   (1u << VMQ_ACCESS_SUBSCRIBE)
#define MAX_PAYLOAD 268435455 /* MQTT has no larger one */

typedef struct {
	char   *filter;              /* compiled */
	uint8_t kinds, qos, retains; /* sets of the values that it is about */
	bool    denies;
	bool    is_exact; /* EMQX's "eq": its wildcards are text */
} Rule;

struct LoginRights {
	GArray *rules; /* of Rule; NULL: the answer had none */
	bool    is_superuser;
};

/* ---- decisions ---- */

/* A granted subscription may read all of its filter, so for a delivery even an exact one matches. */
static bool
names_topic(const Rule *rule, const VmqAccess *access, const FilterNames *names)
{
	if (rule->is_exact && (rule->denies || !access->is_delivery))
		return strcmp(rule->filter, access->topic) == 0;
	return rule->denies ? filter_overlaps(rule->filter, access->topic, names)
	                    : filter_covers(rule->filter, access->topic, names);
}

static LoginDecision
decide_at(const GArray *rules, const VmqAccess *access, unsigned qos, const FilterNames *names)
{
	for (unsigned i = 0; i < rules->len; i++) {
		const Rule *rule = &g_array_index(rules, Rule, i);

		if ((rule->kinds & 1u << access->kind) && (rule->qos & 1u << qos) &&
		    (access->kind != VMQ_ACCESS_PUBLISH ||
		     (rule->retains & 1u << access->retain)) &&
		    names_topic(rule, access, names))
			return rule->denies ? LOGIN_DENIES : LOGIN_ALLOWS;
	}
	return LOGIN_DOES_NOT_NAME;
}

LoginDecision
login_rights_decide(const LoginRights *rights, const VmqAccess *access, const FilterNames *names)
{
	if (rights == NULL || rights->rules == NULL)
		return LOGIN_HAS_NO_RULES;
	if (!access->is_delivery)
		return decide_at(rights->rules, access, access->qos, names);

	/* A client may read what it may subscribe to with some QoS. */
	LoginDecision best = LOGIN_DENIES;

	for (unsigned qos = 0; qos <= 2 && best != LOGIN_ALLOWS; qos++) {
		LoginDecision decision = decide_at(rights->rules, access, qos, names);

		best = decision != LOGIN_DENIES ? decision : best;
	}
	return best;
}

bool
login_rights_allow_some(const LoginRights *rights, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; rights != NULL && rights->rules != NULL && i < rights->rules->len;
	     i++) {
		const Rule *rule = &g_array_index(rights->rules, Rule, i);

		if (!rule->denies && (rule->kinds & SUBSCRIBE) &&
		    filter_overlaps(rule->filter, filter, names))
			return true;
	}
	return false;
}

bool
login_rights_is_superuser(const LoginRights *rights)
{
	return rights != NULL && rights->is_superuser;
}

/* ---- values ---- */

/* The set that a word stands for; 0: it is none of them. Numbers and truth values may be text. */
typedef struct {
	const char *word;
	uint8_t     set;
} Word;

static const Word actions[] = {{"publish", PUBLISH},         {"pub", PUBLISH},
                               {"subscribe", SUBSCRIBE},     {"sub", SUBSCRIBE},
                               {"all", PUBLISH | SUBSCRIBE}, {0}};
static const Word levels[] = {{"0", 1}, {"1", 2}, {"2", 4}, {"null", ANY_QOS}, {0}};
static const Word retains[] = {
	{"false", 1},         {"0", 1}, {"true", 2}, {"1", 2}, {"all", ANY_RETAIN},
	{"null", ANY_RETAIN}, {0}};
static const Word max_levels[] = {{"0", 1}, {"1", 3}, {"2", ANY_QOS}, {0}};
static const Word max_retains[] = {{"false", 1}, {"true", ANY_RETAIN}, {0}};

static uint8_t
find_word(const Word *words, const char *text)
{
	while (words->word != NULL && strcmp(words->word, text) != 0)
		words++;
	return words->set;
}

static uint8_t
read_word(const Word *words, JsonNode *value)
{
	g_autofree char *text = json_spell(value);

	return find_word(words, text);
}

/* 1, [0, 1] or "0,1" */
static uint8_t
read_levels(JsonNode *value)
{
	g_autofree char *text = json_spell(value);
	g_auto(GStrv) words =
		g_strsplit_set(text, JSON_NODE_HOLDS_ARRAY(value) ? "[\",]" : ",", -1);
	uint8_t set = 0;

	for (char **word = words; *word != NULL; word++) {
		if (**word != '\0' && find_word(levels, *word) == 0)
			return 0;
		set |= find_word(levels, *word);
	}
	return set;
}

/* ---- filters ---- */

static char *
compile_emqx(const char *text)
{
	g_autoptr(GString) ours = g_string_new(text);

	g_string_replace(ours, "%", "%%", 0);
	g_string_replace(ours, "${username}", "%u", 0);
	g_string_replace(ours, "${clientid}", "%c", 0);
	return strstr(ours->str, "${") == NULL ? filter_compile(ours->str, NULL) : NULL;
}

static char *
compile_literal(const char *text)
{
	g_autoptr(GString) ours = g_string_new(text);

	g_string_replace(ours, "%", "%%", 0);
	return filter_compile(ours->str, NULL);
}

/* Its placeholders are whole levels. %m is a mount point, which the service does not know. */
static char *
compile_vernemq(const char *text)
{
	g_auto(GStrv) parts = g_strsplit(text, "/", -1);
	g_autoptr(GString) ours = g_string_new(NULL);

	for (char **part = parts; *part != NULL; part++) {
		g_autoptr(GString) level = g_string_new(*part);

		if (strcmp(*part, "%u") != 0 && strcmp(*part, "%c") != 0 &&
		    strcmp(*part, "%m") != 0)
			g_string_replace(level, "%", "%%", 0);
		g_string_append_printf(ours, "%s%s", part != parts ? "/" : "", level->str);
	}
	return filter_compile(ours->str, NULL);
}

/* Takes the filter, which is NULL if it was not valid. */
static bool
add_rule(GArray *rules, Rule rule, char *filter)
{
	rule.filter = filter;
	g_array_append_val(rules, rule);
	return filter != NULL && rule.kinds != 0 && rule.qos != 0 && rule.retains != 0;
}

/* ---- lists ---- */

/* Adds the rules of one item; `rule` has what the place of the item says. */
typedef bool (*ItemReader)(GArray *rules, Rule rule, JsonNode *item);

static bool
read_list(GArray *rules, Rule rule, JsonNode *list, ItemReader read_item)
{
	if (!JSON_NODE_HOLDS_ARRAY(list))
		return false;

	JsonArray *items = json_node_get_array(list);

	for (unsigned i = 0; i < json_array_get_length(items); i++)
		if (!read_item(rules, rule, json_array_get_element(items, i)))
			return false;
	return true;
}

static bool
read_emqx_topic(GArray *rules, Rule rule, JsonNode *item)
{
	if (json_node_get_value_type(item) != G_TYPE_STRING)
		return false;

	const char *text = json_node_get_string(item);

	rule.is_exact = g_str_has_prefix(text, "eq ");
	return add_rule(rules, rule,
	                rule.is_exact ? compile_literal(text + 3) : compile_emqx(text));
}

/* An unknown member may be a condition, so the rule cannot be applied without it. */
static bool
read_emqx_rule(GArray *rules, Rule rule, JsonNode *item)
{
	if (!JSON_NODE_HOLDS_OBJECT(item))
		return false;

	JsonObject *object = json_node_get_object(item);
	const char *permission = json_get_string(object, "permission");
	JsonNode   *action = json_object_get_member(object, "action");
	JsonNode   *qos = json_object_get_member(object, "qos");
	JsonNode   *retain = json_object_get_member(object, "retain");
	JsonNode   *topic = json_object_get_member(object, "topic");
	JsonNode   *topics = json_object_get_member(object, "topics");

	rule.denies = g_strcmp0(permission, "deny") == 0;
	if ((!rule.denies && g_strcmp0(permission, "allow") != 0) || action == NULL ||
	    (topic == NULL) == (topics == NULL) ||
	    json_object_get_size(object) != 3u + (qos != NULL) + (retain != NULL))
		return false;
	rule.kinds = read_word(actions, action);
	rule.qos = qos != NULL ? read_levels(qos) : ANY_QOS;
	rule.retains = retain != NULL ? read_word(retains, retain) : ANY_RETAIN;
	return topic != NULL ? read_emqx_topic(rules, rule, topic)
	                     : read_list(rules, rule, topics, read_emqx_topic);
}

/* A list of rules, or the older {"pub": [...], "sub": [...], "all": [...]}. */
static bool
read_emqx(GArray *rules, Rule rule, JsonNode *acl)
{
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	if (!JSON_NODE_HOLDS_OBJECT(acl))
		return read_list(rules, rule, acl, read_emqx_rule);
	json_object_iter_init(&iter, json_node_get_object(acl));
	while (json_object_iter_next(&iter, &name, &value)) {
		rule.kinds = find_word(actions, name);
		if (rule.kinds == 0 || !read_list(rules, rule, value, read_emqx_topic))
			return false;
	}
	return true;
}

static bool
limits_no_payload(JsonNode *size)
{
	return json_node_get_value_type(size) == G_TYPE_INT64 &&
	       json_node_get_int(size) >= MAX_PAYLOAD;
}

static bool
read_vernemq_rule(GArray *rules, Rule rule, JsonNode *item)
{
	JsonObjectIter iter;
	const char    *name, *pattern = NULL;
	JsonNode      *value;

	if (!JSON_NODE_HOLDS_OBJECT(item))
		return false;
	json_object_iter_init(&iter, json_node_get_object(item));
	while (json_object_iter_next(&iter, &name, &value)) {
		if (strcmp(name, "pattern") == 0)
			pattern = json_get_string(json_node_get_object(item), name);
		else if (strcmp(name, "max_qos") == 0)
			rule.qos = read_word(max_levels, value);
		else if (strcmp(name, "allowed_retain") == 0)
			rule.retains = read_word(max_retains, value);
		else if (strcmp(name, "max_payload_size") == 0 ? !limits_no_payload(value)
		                                               : !json_is_empty(value))
			return false;
	}
	return pattern != NULL && add_rule(rules, rule, compile_vernemq(pattern));
}

/* ---- the whole answer ---- */

static void
clear_rule(void *rule)
{
	g_free(((Rule *) rule)->filter);
}

/* An empty "acl" of EMQX restricts nothing, but an empty "publish_acl" of VerneMQ permits nothing. */
bool
login_rights_read(JsonObject *answer, LoginRights **rights)
{
	g_autoptr(GArray) rules = g_array_new(FALSE, FALSE, sizeof(Rule));
	unsigned       n_emqx = 0, n_vernemq = 0;
	JsonObjectIter iter;
	const char    *name;
	JsonNode      *value;

	*rights = NULL;
	g_array_set_clear_func(rules, clear_rule);
	json_object_iter_init(&iter, answer);
	while (json_object_iter_next(&iter, &name, &value)) {
		Rule rule = {.qos = ANY_QOS, .retains = ANY_RETAIN};

		rule.kinds = g_ascii_strcasecmp(name, "publish_acl") == 0     ? PUBLISH
		             : g_ascii_strcasecmp(name, "subscribe_acl") == 0 ? SUBSCRIBE
		                                                              : 0;
		if (rule.kinds != 0 && !JSON_NODE_HOLDS_NULL(value)) {
			n_vernemq++;
			if (!read_list(rules, rule, value, read_vernemq_rule))
				return false;
		} else if (g_ascii_strcasecmp(name, "acl") == 0 && !json_is_empty(value)) {
			n_emqx++;
			if (!read_emqx(rules, rule, value))
				return false;
		}
	}
	if (n_emqx > 0 && n_emqx + n_vernemq > 1)
		return false; /* nothing says which list comes first */
	if (n_emqx + n_vernemq > 0) {
		*rights = g_new0(LoginRights, 1);
		(*rights)->rules = g_steal_pointer(&rules);
	}
	return true;
}

LoginRights *
login_rights_make_superuser(LoginRights *rights)
{
	if (rights == NULL)
		rights = g_new0(LoginRights, 1);
	rights->is_superuser = true;
	return rights;
}

void
login_rights_free(void *data)
{
	LoginRights *rights = data;

	if (rights != NULL && rights->rules != NULL)
		g_array_unref(rights->rules);
	g_free(rights);
}
