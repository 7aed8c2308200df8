/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/login_rights.h"

#include <vibemq/broker.h>

#include <string.h>

#define ANY       7u
#define PUBLISH   (1u << VMQ_ACCESS_PUBLISH)
#define SUBSCRIBE (1u << VMQ_ACCESS_SUBSCRIBE)

typedef struct {
	char   *filter;              /* compiled */
	uint8_t kinds, qos, retains; /* sets of the values that it is about */
	bool    denies;
	bool    is_exact; /* EMQX's "eq": its wildcards are text */
} Rule;

struct LoginRights {
	GArray *rules; /* of Rule; NULL: the answer had none */
	char   *mount, *attributes;
	bool    is_superuser;

	SuperuserLease lease;
};

/* ---- decisions ---- */

/* A granted subscription may read all of its filter, so for a delivery even an exact one matches. */
static bool
names_topic(const Rule *rule, const VmqAccess *access, const FilterNames *names)
{
	if (rule->denies && names->mounted != NULL &&
	    (rule->is_exact ? strcmp(rule->filter, names->mounted) == 0
	                    : filter_overlaps(rule->filter, names->mounted, names)))
		return true;
	if (rule->is_exact && (rule->denies || !access->is_delivery))
		return strcmp(rule->filter, access->topic) == 0;
	return rule->denies ? filter_overlaps(rule->filter, access->topic, names)
	                    : filter_covers(rule->filter, access->topic, names);
}

/* A client may read what it may subscribe to with some QoS. `open` has those that no rule denies. */
LoginDecision
login_rights_decide(const LoginRights *rights, const VmqAccess *access, const FilterNames *names)
{
	unsigned open = access->is_delivery ? ANY : 1u << access->qos;
	unsigned retain = access->kind == VMQ_ACCESS_PUBLISH ? 1u << access->retain : ANY;

	if (rights == NULL || rights->rules == NULL)
		return LOGIN_HAS_NO_RULES;
	for (unsigned i = 0; i < rights->rules->len && open != 0; i++) {
		const Rule *rule = &g_array_index(rights->rules, Rule, i);

		if (!(rule->kinds & 1u << access->kind) || !(rule->qos & open) ||
		    !(rule->retains & retain) || !names_topic(rule, access, names))
			continue;
		if (!rule->denies)
			return LOGIN_ALLOWS;
		open &= ~(unsigned) rule->qos;
	}
	return open != 0 ? LOGIN_DOES_NOT_NAME : LOGIN_DENIES;
}

bool
login_rights_has_rules(const LoginRights *rights)
{
	return rights != NULL && rights->rules != NULL;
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
login_rights_deny_exactly(const LoginRights *rights, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; i < rights->rules->len; i++) {
		const Rule *rule = &g_array_index(rights->rules, Rule, i);

		if (rule->denies && rule->is_exact && (rule->kinds & SUBSCRIBE) &&
		    names_topic(rule, &(VmqAccess){.topic = filter}, names))
			return true;
	}
	return false;
}

bool
login_rights_is_superuser(const LoginRights *rights)
{
	return rights != NULL && rights->is_superuser;
}

/* ---- reading ---- */

/* The set that a value of a member stands for. */
static const struct {
	const char *member, *word;
	uint8_t     set;
} words[] = {
	{"action", "publish", PUBLISH},
	{"action", "subscribe", SUBSCRIBE},
	{"action", "all", ANY},
	{"action", "pub", PUBLISH},
	{"action", "sub", SUBSCRIBE},
	{"qos", "null", ANY},
	{"qos", "0", 1},
	{"qos", "1", 2},
	{"qos", "2", 4},
	{"max_qos", "0", 1},
	{"max_qos", "1", 3},
	{"max_qos", "2", ANY},
	{"retain", "false", 1},
	{"retain", "true", 2},
	{"retain", "all", ANY},
	{"retain", "0", 1},
	{"retain", "1", 2},
	{"retain", "null", ANY},
	{"allowed_retain", "false", 1},
	{"allowed_retain", "true", ANY},
};

static uint8_t
find_word(const char *member, const char *word)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(words); i++)
		if (strcmp(words[i].member, member) == 0 && strcmp(words[i].word, word) == 0)
			return words[i].set;
	return 0;
}

/* As 1, "1", [0, 1] or "0,1"; 0 if it is not valid. Without the member it is any value. */
static uint8_t
read_set(JsonObject *object, const char *member, unsigned *n_read)
{
	if (!json_object_has_member(object, member))
		return ANY;

	g_autofree char *text = json_spell(json_object_get_member(object, member));
	g_auto(GStrv) items = g_strsplit_set(text, "[\",]", -1);
	uint8_t set = 0;

	++*n_read;
	for (char **item = items; *item != NULL; item++) {
		if (**item != '\0' && find_word(member, *item) == 0)
			return 0;
		set |= find_word(member, *item);
	}
	return set;
}

/* `text` is a filter of filter_compile(). */
static bool
add_rule(GArray *rules, Rule rule, const char *text)
{
	rule.filter = filter_compile(text, NULL);
	g_array_append_val(rules, rule);
	return rule.filter != NULL && rule.kinds != 0 && rule.qos != 0 && rule.retains != 0;
}

/* read_item() adds the rules of one item; `rule` has what the place of the item says. */
static bool
read_list(GArray *rules, Rule rule, JsonNode *list, bool (*read_item)(GArray *, Rule, JsonNode *))
{
	JsonArray *items = JSON_NODE_HOLDS_ARRAY(list) ? json_node_get_array(list) : NULL;

	for (unsigned i = 0; items != NULL && i < json_array_get_length(items); i++)
		if (!read_item(rules, rule, json_array_get_element(items, i)))
			return false;
	return items != NULL;
}

static bool
read_emqx_topic(GArray *rules, Rule rule, JsonNode *item)
{
	if (json_node_get_value_type(item) != G_TYPE_STRING)
		return false;

	g_autoptr(GString) text = g_string_new(json_node_get_string(item));

	g_string_replace(text, "%", "%%", 0);
	rule.is_exact = g_str_has_prefix(text->str, "eq ");
	if (rule.is_exact)
		return add_rule(rules, rule, text->str + strlen("eq "));
	g_string_replace(text, "${username}", "%u", 0);
	g_string_replace(text, "${clientid}", "%c", 0);
	return strstr(text->str, "${") == NULL && add_rule(rules, rule, text->str);
}

/* An unknown member may be a condition, so the rule cannot be applied without it. */
static bool
read_emqx_rule(GArray *rules, Rule rule, JsonNode *item)
{
	if (!JSON_NODE_HOLDS_OBJECT(item))
		return false;

	JsonObject *object = json_node_get_object(item);
	const char *permission = json_get_string(object, "permission");
	JsonNode   *topic = json_object_get_member(object, "topic");
	JsonNode   *topics = json_object_get_member(object, "topics");
	unsigned    n_read = 2;

	rule.denies = g_strcmp0(permission, "deny") == 0;
	rule.kinds = read_set(object, "action", &n_read);
	rule.qos = read_set(object, "qos", &n_read);
	rule.retains = read_set(object, "retain", &n_read);
	if ((!rule.denies && g_strcmp0(permission, "allow") != 0) ||
	    !json_object_has_member(object, "action") || json_object_get_size(object) != n_read)
		return false;
	return topic != NULL ? read_emqx_topic(rules, rule, topic)
	                     : topics != NULL && read_list(rules, rule, topics, read_emqx_topic);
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
		rule.kinds = find_word("action", name);
		if (rule.kinds == 0 || !read_list(rules, rule, value, read_emqx_topic))
			return false;
	}
	return true;
}

/* A percent sign must begin a whole level, %u or %c. */
static bool
read_vernemq_rule(GArray *rules, Rule rule, JsonNode *item)
{
	JsonObject *object = JSON_NODE_HOLDS_OBJECT(item) ? json_node_get_object(item) : NULL;
	const char *pattern = object != NULL ? json_get_string(object, "pattern") : NULL;
	unsigned    n_read = 1;

	if (pattern == NULL || g_regex_match_simple("[^/]%|%(?![uc](/|\\z))", pattern, 0, 0))
		return false;
	rule.qos = read_set(object, "max_qos", &n_read);
	rule.retains = read_set(object, "allowed_retain", &n_read);
	return json_object_get_size(object) == n_read && add_rule(rules, rule, pattern);
}

static void
clear_rule(void *rule)
{
	g_free(((Rule *) rule)->filter);
}

/* An empty "acl" of EMQX restricts nothing, but an empty "publish_acl" of VerneMQ permits nothing. */
bool
login_rights_read(LoginRights **rights, const char *name, JsonNode *value)
{
	Rule rule = {.qos = ANY, .retains = ANY};

	rule.kinds = g_ascii_strcasecmp(name, "publish_acl") == 0     ? PUBLISH
	             : g_ascii_strcasecmp(name, "subscribe_acl") == 0 ? SUBSCRIBE
	                                                              : 0;
	if (rule.kinds != 0 ? JSON_NODE_HOLDS_NULL(value)
	                    : g_ascii_strcasecmp(name, "acl") != 0 || json_is_empty(value))
		return true;
	if (*rights == NULL) {
		*rights = g_new0(LoginRights, 1);
		(*rights)->rules = g_array_new(FALSE, FALSE, sizeof(Rule));
		g_array_set_clear_func((*rights)->rules, clear_rule);
	}
	if (rule.kinds != 0)
		return read_list((*rights)->rules, rule, value, read_vernemq_rule);
	/* Behind the grants of another list, its denials would come too late. */
	return (*rights)->rules->len == 0 && read_emqx((*rights)->rules, rule, value);
}

const char *
login_rights_find_fault(JsonNode *item, bool is_vernemq)
{
	g_autoptr(GArray) rules = g_array_new(FALSE, FALSE, sizeof(Rule));
	const Rule any = {.kinds = ANY, .qos = ANY, .retains = ANY};

	g_array_set_clear_func(rules, clear_rule);
	if (is_vernemq ? read_vernemq_rule(rules, any, item) : read_emqx_rule(rules, any, item))
		return NULL;
	if (!JSON_NODE_HOLDS_OBJECT(item))
		return "a rule must be a JSON object";

	JsonObject *object = json_node_get_object(item);
	const char *topic = json_get_string(object, is_vernemq ? "pattern" : "topic");
	const char *permission = json_get_string(object, "permission");
	unsigned    n_read = 1;

	if (topic == NULL)
		return "its topic is NULL or missing";
	if (!is_vernemq && g_str_has_prefix(topic, "eq "))
		topic += strlen("eq ");
	if (g_str_has_prefix(topic, "$share/"))
		return "leave out $share and the group, as a rule includes shared subscriptions";
	if (!vmq_filter_is_valid(topic))
		return "its topic is no valid filter";
	if (read_set(object, is_vernemq ? "max_qos" : "qos", &n_read) == 0)
		return "its QoS must be 0, 1 or 2";
	if (read_set(object, is_vernemq ? "allowed_retain" : "retain", &n_read) == 0)
		return "its retain flag must be true or false";
	if (is_vernemq)
		return json_object_get_size(object) != n_read
		               ? "it may only have pattern, max_qos and allowed_retain"
		               : "the only placeholders are %u and %c, as whole levels";
	if (g_strcmp0(permission, "allow") != 0 && g_strcmp0(permission, "deny") != 0)
		return "its permission must be allow or deny";
	if (!json_object_has_member(object, "action") || read_set(object, "action", &n_read) == 0)
		return "its action must be publish, subscribe or all";
	return "the only placeholders are ${username} and ${clientid}";
}

static void
append_filter(GPtrArray **list, const Rule *rule)
{
	if (*list == NULL)
		*list = g_ptr_array_new_with_free_func(g_free);
	g_ptr_array_add(*list, g_strdup(rule->filter));
}

/*
 * Copies the rules for one action. In EMQX the first rule that matches decides, but in Rights a denial
 * always wins. So denials that follow a grant of this action can be kept only if one of them denies
 * "#": together they then deny whatever was not granted. False: that is not the case.
 */
static bool
copy_rules(Rights *rights, const GArray *rules, VmqAccessKind kind)
{
	GPtrArray *grants = kind == VMQ_ACCESS_PUBLISH ? rights->publish : rights->subscribe;
	bool       follows_grant = false, needs_closing = false;

	for (unsigned i = 0; i < rules->len; i++) {
		const Rule *rule = &g_array_index(rules, Rule, i);

		follows_grant |= !rule->denies; /* of either action */
		if (!(rule->kinds & 1u << kind))
			continue;
		if (!rule->denies)
			append_filter(&grants, rule);
		else if (follows_grant && filter_covers(rule->filter, "#", &(FilterNames){0}))
			rights->is_closed[kind] = true;
		else if (grants->len == 0)
			append_filter(&rights->deny_only[kind], rule);
		else
			needs_closing = true;
	}
	return rights->is_closed[kind] || !needs_closing;
}

Rights *
login_rights_read_for_token(JsonNode *acl)
{
	g_autoptr(GArray) rules = g_array_new(FALSE, FALSE, sizeof(Rule));
	g_autoptr(Rights) rights = rights_new();
	bool has_grant = false, has_late_denial = false;

	g_array_set_clear_func(rules, clear_rule);
	if (!read_emqx(rules, (Rule){.qos = ANY, .retains = ANY}, acl))
		return NULL;
	for (unsigned i = 0; i < rules->len; i++) {
		const Rule *rule = &g_array_index(rules, Rule, i);

		if (rule->qos != ANY || rule->retains != ANY || rule->is_exact ||
		    (!rule->denies && has_late_denial))
			return NULL;
		has_late_denial |= rule->denies && has_grant;
		has_grant |= !rule->denies;
	}
	if (!copy_rules(rights, rules, VMQ_ACCESS_PUBLISH) ||
	    !copy_rules(rights, rules, VMQ_ACCESS_SUBSCRIBE))
		return NULL;
	return g_steal_pointer(&rights);
}

LoginRights *
login_rights_make_superuser(LoginRights *rights)
{
	rights = rights != NULL ? rights : g_new0(LoginRights, 1);
	rights->is_superuser = true;
	return rights;
}

SuperuserLease *
login_rights_get_lease(LoginRights *rights)
{
	return &rights->lease;
}

LoginRights *
login_rights_set_mount(LoginRights *rights, const char *mount)
{
	rights = rights != NULL ? rights : g_new0(LoginRights, 1);
	rights->mount = g_strdup(mount);
	return rights;
}

const char *
login_rights_get_mount(const LoginRights *rights)
{
	return rights != NULL ? rights->mount : NULL;
}

LoginRights *
login_rights_set_attributes(LoginRights *rights, const char *attributes)
{
	rights = rights != NULL ? rights : g_new0(LoginRights, 1);
	rights->attributes = g_strdup(attributes);
	return rights;
}

const char *
login_rights_get_attributes(const LoginRights *rights)
{
	return rights != NULL ? rights->attributes : NULL;
}

void
login_rights_free(void *data)
{
	LoginRights *rights = data;

	if (rights == NULL)
		return;
	g_clear_pointer(&rights->rules, g_array_unref);
	g_free(rights->mount);
	g_free(rights->attributes);
	g_free(rights);
}
