/* SPDX-License-Identifier: Apache-2.0 */
/* settings_rules.c - reads the limits that can differ by client or by shared group */
#include "daemon/settings_rules.h"

#include "conf/conf.h"
#include "conf/node.h"

#include <vibemq/log.h>

/* An entry has no defaults of its own. */
#define ROW(type_, key_, kind_, default_, min_, max_, help_) \
	{.key = #key_,                                       \
	 .type = VMQ_OPTION_##kind_,                         \
	 .min = (min_),                                      \
	 .max = (max_),                                      \
	 .help = (help_),                                    \
	 .reload = true},

/* clang-format off */
const VmqOption settings_rules_client_options[] = {
	{.key = "user", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a user name, or a pattern with * and ?"},
	{.key = "client_id", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a client identifier, or a pattern with * and ?"},
	CLIENT_LIMITS(ROW)
	{.key = "drop_policy", .type = VMQ_OPTION_ENUM, .choices = drop_policy_names, .reload = true,
	 .help = "which message is dropped when the queue of such a client is full"},
	{.key = "important", .type = VMQ_OPTION_BOOL, .fallback = "false", .reload = true,
	 .help = "whether such a client counts for the health status also while it is offline"},
	VMQ_OPTIONS_END,
};

const VmqOption settings_rules_group_options[] = {
	{.key = "name", .type = VMQ_OPTION_STRING, .required = true, .reload = true,
	 .help = "the GROUP of $share/GROUP/FILTER, or a pattern with * and ?"},
	{.key = "strategy", .type = VMQ_OPTION_ENUM, .choices = group_strategy_names,
	 .fallback = "prefer_local", .reload = true, .help = "which member gets a message"},
	{.key = "max_deliveries", .type = VMQ_OPTION_INT, .fallback = "0", .max = 10000, .reload = true,
	 .help = "a job that is not acknowledged in so many deliveries becomes a dead letter; 0: never"},
	{.key = "ack_timeout", .type = VMQ_OPTION_DURATION, .fallback = "0s", .max = INT64_C(7) * 24 * 3600 * 1000,
	 .reload = true, .help = "a member that does not acknowledge a job for so long is disconnected; 0: never"},
	{.key = "durable_groups", .type = VMQ_OPTION_BOOL, .reload = true,
	 .help = "whether such a group keeps messages while no member is connected"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

static unsigned
read_choice(const VmqConf *conf, const char *key, const char *const *choices)
{
	unsigned i = 0;

	while (!g_str_equal(vmq_conf_get_string(conf, key), choices[i]))
		i++;
	return i;
}

#define READ(type_, key_, ...)                         \
	if (has_defaults || vmq_conf_has(from, #key_)) \
		to->key_ = (type_) vmq_conf_get_int(from, #key_);

/* Without defaults, `to` keeps the values that `from` does not set. */
static void
read_values(const VmqConf *from, bool has_defaults, ClientLimits *to)
{
	CLIENT_LIMITS(READ)
	if (has_defaults || vmq_conf_has(from, "drop_policy"))
		to->drop_policy = (DropPolicy) read_choice(from, "drop_policy", drop_policy_names);
	to->is_queue_default &= !vmq_conf_has(from, "max_queued_messages");
	to->is_queue_bytes_default &= !vmq_conf_has(from, "max_queued_bytes");
	to->is_inflight_default &= !vmq_conf_has(from, "max_inflight");
	to->is_inflight_bytes_default &= !vmq_conf_has(from, "max_inflight_bytes");
}

/* A key without a value, as from a variable that is not set, must not widen the entry. */
static bool
read_pattern(const VmqConf *entry, const char *key, const char **pattern, GError **error)
{
	*pattern = vmq_conf_get_string(entry, key);
	if (node_find(entry, key) == NULL || (*pattern != NULL && **pattern != '\0'))
		return true;
	vmq_conf_set_error(entry, error, key, "is empty: write a name, or a pattern with * and ?");
	return false;
}

/* Whether `earlier` matches all that `later` does. False if that is not obvious. */
static bool
covers(const char *earlier, const char *later)
{
	if (earlier == NULL || later == NULL)
		return earlier == NULL;
	return g_str_equal(earlier, later) ||
	       (strchr(earlier, '?') == NULL && g_pattern_match_simple(earlier, later));
}

/* For an entry that `earlier` covers. A repetition does no harm. */
static bool
check_hidden(const VmqConf *entry, const VmqConf *earlier, GError **error)
{
	g_autofree char *place = node_place_text(earlier->place);

	if (node_is_equal(entry, earlier))
		return true;
	vmq_conf_set_error(entry, error, NULL,
	                   "this entry never applies, because the one at %s matches first: move "
	                   "it up, or merge them",
	                   place);
	return conf_pass_over(error);
}

static bool
add_client_rule(const VmqConf *list, Limits *limits, GError **error)
{
	const VmqConf *entry = vmq_conf_at(list, limits->n_client_rules);
	ClientRule    *rule = &limits->client_rules[limits->n_client_rules++];

	if (!read_pattern(entry, "user", &rule->user, error) ||
	    !read_pattern(entry, "client_id", &rule->client_id, error))
		return false;
	if (rule->user == NULL && rule->client_id == NULL) {
		vmq_conf_set_error(entry, error, NULL,
		                   "an entry of limits.clients needs user, client_id or both");
		return false;
	}
	rule->limits = limits->of_others;
	read_values(entry, false, &rule->limits);
	rule->limits.is_important = vmq_conf_get_bool(entry, "important");
	for (unsigned i = 0; i + 1 < limits->n_client_rules; i++)
		if (covers(limits->client_rules[i].user, rule->user) &&
		    covers(limits->client_rules[i].client_id,
		           rule->client_id != NULL ? rule->client_id : "*"))
			return check_hidden(entry, vmq_conf_at(list, i), error);
	return true;
}

static bool
add_group_rule(const VmqConf *list, Limits *limits, GError **error)
{
	const VmqConf *entry = vmq_conf_at(list, limits->n_group_rules);
	GroupRule     *rule = &limits->group_rules[limits->n_group_rules++];

	if (!read_pattern(entry, "name", &rule->name, error))
		return false;
	if (strpbrk(rule->name, "/+#") != NULL) {
		vmq_conf_set_error(entry, error, "name",
		                   "\"%s\" matches no group: write only the GROUP of "
		                   "$share/GROUP/FILTER, or a pattern with * and ?",
		                   rule->name);
		return false;
	}
	rule->strategy = (GroupStrategy) read_choice(entry, "strategy", group_strategy_names);
	rule->max_deliveries = (uint32_t) vmq_conf_get_int(entry, "max_deliveries");
	rule->ack_timeout_ms = (uint32_t) vmq_conf_get_int(entry, "ack_timeout");
	rule->is_durable = vmq_conf_has(entry, "durable_groups")
	                           ? vmq_conf_get_bool(entry, "durable_groups")
	                           : limits->durable_groups;
	limits->has_ack_timeout |= rule->ack_timeout_ms > 0;
	limits->needs_senders |= rule->strategy == GROUP_BY_PUBLISHER;
	for (unsigned i = 0; i + 1 < limits->n_group_rules; i++)
		if (covers(limits->group_rules[i].name, rule->name))
			return check_hidden(entry, vmq_conf_at(list, i), error);
	return true;
}

static bool
read_list(const VmqConf *section, const char                                       *key,
          bool (*add)(const VmqConf *list, Limits *limits, GError **error), Limits *limits,
          GError **error)
{
	const VmqConf *list = vmq_conf_get(section, key);

	if (vmq_conf_length(list) > LIMITS_MAX_RULES) {
		vmq_conf_set_error(section, error, key,
		                   "has more than %d entries: combine some with a pattern",
		                   LIMITS_MAX_RULES);
		return false;
	}
	for (unsigned i = 0; i < vmq_conf_length(list); i++)
		if (!add(list, limits, error))
			return false;
	return true;
}

bool
settings_rules_read(const VmqConf *section, Limits *limits, GError **error)
{
	limits->is_queue_default = true;
	limits->is_queue_bytes_default = true;
	limits->is_inflight_default = true;
	limits->is_inflight_bytes_default = true;
	limits->is_packet_default = !vmq_conf_has(section, "max_packet_size");
	limits->is_delayed_default = !vmq_conf_has(section, "max_delayed_messages") &&
	                             !vmq_conf_has(section, "max_delayed_bytes");
	limits->is_unsent_default = !vmq_conf_has(section, "max_unsent_bytes");
	read_values(section, true, &limits->of_others);
	if (!read_list(section, "clients", add_client_rule, limits, error) ||
	    !read_list(section, "groups", add_group_rule, limits, error))
		return false;
	for (unsigned rule = 0; rule <= limits->n_client_rules; rule++) {
		const ClientLimits *own = limits_of_rule(limits, rule);

		if (own->max_publish_rate != 0 || own->max_publish_bytes_rate != 0)
			limits->has_publish_rate = true;
	}
	return true;
}

/* ---- entries for clients that limit their groups, too: see choose_rule() in group/selection.c ---- */

/* What a group's queue holds for each member by default, and its bytes on disk: see session/limits/room.c. */
#define GROUP_MESSAGES   100000
#define GROUP_DISK_BYTES (UINT64_C(1) << 30)

/* The option of the rule that is below what a group has without it, or NULL. 0 is no limit, and wraps around. */
static const char *
find_lower_size(const VmqConf *entry, const ClientLimits *own, const ClientLimits *usual,
                bool has_disk)
{
	uint64_t n = usual->max_queued_messages, bytes = usual->max_queued_bytes;

	if (usual->is_queue_default)
		n = has_disk ? 0 : GROUP_MESSAGES;
	if (usual->is_queue_bytes_default && has_disk)
		bytes = GROUP_DISK_BYTES;
	if (vmq_conf_has(entry, "max_queued_messages") &&
	    (uint64_t) own->max_queued_messages - 1 < n - 1)
		return "max_queued_messages";
	if (vmq_conf_has(entry, "max_queued_bytes") &&
	    (uint64_t) own->max_queued_bytes - 1 < bytes - 1)
		return "max_queued_bytes";
	return NULL;
}

static bool
is_for(const ClientRule *rule, const char *prefix)
{
	return rule->client_id != NULL && g_str_has_prefix(rule->client_id, prefix);
}

void
settings_rules_warn_of_groups(const VmqConf *root, const Limits *limits)
{
	const VmqConf *list = vmq_conf_get(vmq_conf_get(root, "limits"), "clients");
	const VmqConf *plugins = vmq_conf_get(root, "plugins");
	bool           has_disk = false;

	for (unsigned i = 0; i < vmq_conf_length(plugins); i++)
		has_disk |= g_strcmp0(conf_text(vmq_conf_at(plugins, i), "name"), "persist") == 0;
	for (unsigned i = 0; i < limits->n_client_rules; i++)
		if (is_for(&limits->client_rules[i], "$share"))
			return;
	for (unsigned i = 0; i < limits->n_client_rules && limits->shared_available; i++) {
		const ClientRule *rule = &limits->client_rules[i];
		const VmqConf    *entry = vmq_conf_at(list, i);
		const char       *key =
			find_lower_size(entry, &rule->limits, &limits->of_others, has_disk);
		g_autoptr(GError) warning = NULL;

		if (key == NULL || is_for(rule, "$export"))
			continue;
		vmq_conf_set_error(entry, &warning, key,
		                   "this also limits the queue of a shared group that such clients "
		                   "join, which drops what does not fit: give groups a limit of "
		                   "their own in an earlier entry, such as {client_id: "
		                   "\"$share/*\", %s: %s}",
		                   key, g_str_has_suffix(key, "bytes") ? "1GiB" : "1000000");
		vmq_warn("settings", "%s", warning->message);
	}
}
