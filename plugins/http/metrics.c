/* SPDX-License-Identifier: Apache-2.0 */
/* metrics.c - the state of this node, as Prometheus reads it */
#include "metrics.h"

#include <internal/metrics.h>
#include <vibemq/control.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

#include <time.h>

const char *const metrics_commands[] = {"status",       "listeners",   "peers",   "bridges",
                                        "groups",       "queues-here", "exports", "health-here",
                                        "dead-letters", NULL};

/* A series for each line of a type. */
typedef struct {
	const char *name, *help;
	const char *type;   /* of the lines */
	const char *label;  /* the member that tells them apart; NULL: there is one line */
	const char *member; /* with the value; NULL: it is 1 */
	const char
		*text; /* the value is 1 if the member is this, and else 0; NULL: it is a number */
} Series;

static const Series all_series[] = {
	{"vibemq_info", "The version of the broker", "status", "version", NULL, NULL},
	{"vibemq_ready", "Whether the broker is ready", "status", NULL, "state", "ready"},
	{"vibemq_uptime_seconds", "The time since the start", "status", NULL, "uptime_s", NULL},
	{"vibemq_clients", "Clients that are connected", "status", NULL, "clients", NULL},
	{"vibemq_retained_messages", "Retained messages", "status", NULL, "retained", NULL},
	{"vibemq_memory_bytes", "The memory of the broker", "status", NULL, "memory_bytes", NULL},
	{"vibemq_memory_limit_bytes", "limits.memory_limit", "status", NULL, "memory_limit_bytes",
         NULL},
	{"vibemq_listener_connections", "Connections at each listener", "listener", "listener",
         "connections", NULL},
	{"vibemq_listener_certificate_seconds", "The time until a certificate expires", "listener",
         "listener", "first_expires_s", NULL},
	{"vibemq_plugin_certificate_seconds", "The time until a certificate of a plugin expires",
         "certificate", "owner", "first_expires_s", NULL},
	{"vibemq_setting_differs_seconds", "How long the nodes have differed in the setting",
         "warning", "setting", "lasted_s", NULL},
	{"vibemq_peer_up", "Whether this node and the other one are connected", "peer", "peer",
         "state", "connected"},
	{"vibemq_peer_unsent_bytes", "Bytes that are not sent to the other node yet", "peer",
         "peer", "unsent_bytes", NULL},
	{"vibemq_peer_waiting_messages",
         "Messages with QoS 1 and 2 that the other node has not acknowledged", "peer", "peer",
         "unacknowledged", NULL},
	{"vibemq_bridge_up", "Whether the bridge is connected to the other broker", "bridge",
         "bridge", "state", "connected"},
	{"vibemq_bridge_backlog_messages",
         "Messages with QoS 1 and 2 that the other broker has not acknowledged", "bridge", "bridge",
         "backlog", NULL},
	{"vibemq_bridge_backlog_age_seconds", "How long the oldest of them has waited", "bridge",
         "bridge", "oldest_s", NULL},
	{"vibemq_bridge_refused_filters", "Subscriptions that the other broker refuses", "bridge",
         "bridge", "refused_filters", NULL},
	{"vibemq_export_up", "Whether this node runs the export, and its target takes messages",
         "export", "export", "state", "running"},
	{"vibemq_export_failing", "Whether the export waits to try its target again", "export",
         "export", "state", "retrying"},
	{"vibemq_export_backlog_messages", "Messages that the target has not confirmed", "export",
         "export", "backlog", NULL},
	{"vibemq_export_backlog_age_seconds", "How long the oldest of them has waited", "export",
         "export", "oldest_s", NULL},
	{"vibemq_export_lag_seconds", "The age of the oldest of them", "export", "export", "lag_s",
         NULL},
	{"vibemq_export_error_age_seconds", "The time since the last error of the export", "export",
         "export", "error_ago_s", NULL},
	{"vibemq_export_sent_total", "Messages that the target has taken from this node", "export",
         "export", "exported", NULL},
	{"vibemq_export_rejected_total", "Messages of the export that became dead letters",
         "export", "export", "dead_letters", NULL},
	{"vibemq_rule_skipped_total", "Messages that the query did not select, or that had expired",
         "export", "export", "skipped", NULL},
	{"vibemq_rule_suspicious_total", "Messages in which the query missed what it looks for",
         "export", "export", "suspicious", NULL},
	{"vibemq_rule_failed_total", "Messages that became dead letters because the rule failed",
         "export", "export", "query_failures", NULL},
	{"vibemq_rule_query_seconds_total", "The time that the export has spent in its query",
         "export", "export", "query_ms", NULL},
	{"vibemq_dead_letters_waiting", "Dead letters of the export or group on this node",
         "dead_letters", "of", "letters", NULL},
	{"vibemq_dead_letters_expiry_seconds", "The time until the first of them expires",
         "dead_letters", "of", "expires_after_s", NULL},
};

static void
put_head(GString *out, const char *name, const char *help, const char *type)
{
	g_string_append_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void
put_counter(const char *name, const char *help, int64_t value, void *out)
{
	if (help != NULL) {
		g_autofree char *family = g_strndup(name, strcspn(name, "{"));
		g_autofree char *valid = g_utf8_make_valid(help, -1);
		g_autoptr(GString) text = g_string_new(g_strdelimit(valid, "\r", ' '));

		g_string_replace(text, "\\", "\\\\", 0);
		g_string_replace(text, "\n", "\\n", 0);
		put_head(out, family, text->str,
		         g_str_has_suffix(family, "_total") ? "counter" : "gauge");
	}
	g_string_append_printf(out, "%s %" G_GINT64_FORMAT "\n", name, value);
}

/* Clients choose names of up to 64 KiB. The broker's own sentences may be longer than a name. */
#define NAME_BYTES     200
#define SENTENCE_BYTES 1000

/* A value that was cut is longer than any whole one, and its checksum tells it from other cut ones. */
static void
put_label(GString *out, const char *label, const char *value)
{
	bool        is_sentence = g_str_equal(label, "reason") || g_str_equal(label, "remedy");
	const char *whole = value;

	if (out->len > 0 && out->str[out->len - 1] == '}') /* it follows another label */
		out->str[out->len - 1] = ',';
	else
		g_string_append_c(out, '{');
	g_string_append_printf(out, "%s=\"", label);

	size_t end = out->len + (is_sentence ? SENTENCE_BYTES : NAME_BYTES);

	for (; *value != '\0' && (out->len < end || (*value & 0xc0) == 0x80); value++) {
		if (*value == '"' || *value == '\\')
			g_string_append_c(out, '\\');
		if (*value == '\n')
			g_string_append(out, "\\n");
		else
			g_string_append_c(out, *value);
	}
	if (*value != '\0') {
		g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, whole, -1);

		g_string_append_printf(out, "...%.24s", sum);
	}
	g_string_append(out, "\"}");
}

static int64_t
get_value(const Series *series, JsonObject *line)
{
	if (series->member == NULL)
		return 1;
	if (series->text == NULL)
		return json_object_get_int_member(line, series->member);
	return g_str_equal(json_object_get_string_member(line, series->member), series->text);
}

static void
put_series(GString *out, const Series *series, JsonArray *lines)
{
	put_head(out, series->name, series->help,
	         g_str_has_suffix(series->name, "_total") ? "counter" : "gauge");
	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);

		if (!g_str_equal(json_object_get_string_member(line, "type"), series->type) ||
		    (series->member != NULL && !json_object_has_member(line, series->member)))
			continue;
		g_string_append(out, series->name);
		if (series->label != NULL)
			put_label(out, series->label,
			          json_object_get_string_member(line, series->label));

		int64_t value = get_value(series, line);

		if (series->member != NULL &&
		    g_str_has_suffix(series->member, "_ms")) /* as seconds */
			g_string_append_printf(out, " %" G_GINT64_FORMAT ".%03d\n", value / 1000,
			                       (int) (value % 1000));
		else
			g_string_append_printf(out, " %" G_GINT64_FORMAT "\n", value);
	}
}

/* Each worker has a line for its part of a group, so lines with the same labels are added up. */
static const Series group_series[] = {
	{"vibemq_group_members", "Members of the shared group on this node", "group", NULL,
         "members", NULL},
	{"vibemq_group_connected_members", "Members that are connected to this node", "group", NULL,
         "connected", NULL},
	{"vibemq_group_backlog_messages", "Messages that wait for a member", "group", NULL,
         "backlog", NULL},
	{"vibemq_group_unacknowledged_messages", "Messages that wait for a member or are in flight",
         "group", NULL, "unacknowledged", NULL},
	{"vibemq_group_backlog_age_seconds", "How long the oldest of them has waited", "group",
         NULL, "oldest_s", NULL},
	{"vibemq_group_member_sent_total", "Messages of the group that the member was sent",
         "group_member", "client", "sent", NULL},
};

static void
put_group_series(GString *out, const Series *series, JsonArray *lines)
{
	g_autoptr(GHashTable) sums =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	GHashTableIter iter;
	gpointer       key, value;

	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);

		if (!g_str_equal(json_object_get_string_member(line, "type"), series->type))
			continue;

		GString *labels = g_string_new(NULL);

		put_label(labels, "group", json_object_get_string_member(line, "group"));
		if (series->label != NULL)
			put_label(labels, series->label,
			          json_object_get_string_member(line, series->label));

		const int64_t *before = g_hash_table_lookup(sums, labels->str);
		int64_t        sum = get_value(series, line);

		if (before != NULL) /* ages do not add up */
			sum = g_str_has_suffix(series->name, "_seconds") ? MAX(sum, *before)
			                                                 : sum + *before;
		g_hash_table_replace(sums, g_string_free(labels, FALSE),
		                     g_memdup2(&sum, sizeof(sum)));
	}
	put_head(out, series->name, series->help,
	         g_str_has_suffix(series->name, "_total") ? "counter" : "gauge");
	g_hash_table_iter_init(&iter, sums);
	while (g_hash_table_iter_next(&iter, &key, &value))
		g_string_append_printf(out, "%s%s %" G_GINT64_FORMAT "\n", series->name,
		                       (char *) key, *(int64_t *) value);
}

/* Each worker has a line with the totals of its queues. */
static const Series total_series[] = {
	{"vibemq_queues", "Queues that have messages", "all_queues", NULL, "queues", NULL},
	{"vibemq_queues_half_full", "Queues that are more than half full", "all_queues", NULL,
         "half_full", NULL},
	{"vibemq_queues_stuck", "Queues whose next segment cannot be read", "all_queues", NULL,
         "stuck", NULL},
	{"vibemq_queued_messages", "Messages in all queues, in memory and in segments",
         "all_queues", NULL, "messages", NULL},
	{"vibemq_queued_bytes", "Their size before compression", "all_queues", NULL, "size_bytes",
         NULL},
};

static void
put_total(GString *out, const Series *series, JsonArray *lines)
{
	int64_t sum = 0;

	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);

		if (g_str_equal(json_object_get_string_member(line, "type"), series->type))
			sum += get_value(series, line);
	}
	put_counter(series->name, series->help, sum, out);
}

/* Shorter queues come and go, and each would leave its series in Prometheus. */
#define QUEUE_LEAST_MESSAGES 1000
#define QUEUE_LEAST_BYTES    1000000

static const Series queue_series[] = {
	{"vibemq_queue_messages", "Messages in one of the largest queues", "queue", NULL,
         "messages", NULL},
	{"vibemq_queue_bytes", "Their size before compression", "queue", NULL, "size_bytes", NULL},
	{"vibemq_queue_age_seconds", "The age of the oldest of them", "queue", NULL, "oldest_s",
         NULL},
	{"vibemq_queue_full_percent", "How much of its limit the queue uses", "queue", NULL,
         "percent_full", NULL},
};

static void
put_queue_series(GString *out, const Series *series, JsonArray *lines)
{
	static const char *const labels[] = {"queue", "kind", "mount_point", "of"};

	put_head(out, series->name, series->help, "gauge");
	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);

		if (!g_str_equal(json_object_get_string_member(line, "type"), series->type) ||
		    !json_object_has_member(line, series->member) ||
		    (json_object_get_int_member(line, "messages") +
		                     json_object_get_int_member(line, "in_flight") <
		             QUEUE_LEAST_MESSAGES &&
		     json_object_get_int_member(line, "size_bytes") < QUEUE_LEAST_BYTES))
			continue;
		g_string_append(out, series->name);
		for (size_t k = 0; k < G_N_ELEMENTS(labels); k++)
			if (json_object_has_member(line, labels[k]))
				put_label(out, labels[k],
				          json_object_get_string_member(line, labels[k]));
		g_string_append_printf(out, " %" G_GINT64_FORMAT "\n", get_value(series, line));
	}
}

static void
put_hold(GString *out, JsonArray *lines)
{
	put_head(out, "vibemq_hold", "Whether acknowledgements are held back, and why", "gauge");
	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);
		const char *hold = json_object_get_string_member_with_default(line, "hold", "none");

		if (!g_str_equal(json_object_get_string_member(line, "type"), "status"))
			continue;
		g_string_append(out, "vibemq_hold");
		put_label(out, "reason", hold);
		g_string_append_printf(out, " %d\n", !g_str_equal(hold, "none"));
	}
}

/* The level has no labels, so that an alert's time does not begin again with each new reason. */
static void
put_health(GString *out, JsonObject *status)
{
	static const char *const labels[] = {"health", "cause", "reason", "remedy"};
	const char              *health = json_object_get_string_member(status, "health");

	put_head(out, "vibemq_health", "0: healthy, 1: degraded, 2: not serving", "gauge");
	g_string_append_printf(out, "vibemq_health %d\n",
	                       g_str_equal(health, "healthy")    ? VMQ_HEALTHY
	                       : g_str_equal(health, "degraded") ? VMQ_DEGRADED
	                                                         : VMQ_NOT_SERVING);
	put_head(out, "vibemq_health_info", "The health status, its reason and its remedy",
	         "gauge");
	g_string_append(out, "vibemq_health_info");
	for (size_t i = 0; i < G_N_ELEMENTS(labels); i++)
		put_label(out, labels[i],
		          json_object_get_string_member_with_default(status, labels[i], ""));
	g_string_append(out, " 1\n");
}

/* The verdict has only the first problem. This has the first of each cause, so that each can have an alert. */
static void
put_problems(GString *out, JsonArray *lines)
{
	static const char *const labels[] = {"cause", "reason", "remedy"};
	g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);

	put_head(out, "vibemq_health_problem", "The first problem of each cause", "gauge");
	for (unsigned i = 0; i < json_array_get_length(lines); i++) {
		JsonObject *line = json_array_get_object_element(lines, i);
		const char *cause = json_object_get_string_member_with_default(line, "cause", NULL);

		if (cause == NULL || !g_hash_table_add(seen, (char *) cause))
			continue;
		g_string_append(out, "vibemq_health_problem");
		for (size_t k = 0; k < G_N_ELEMENTS(labels); k++)
			put_label(out, labels[k],
			          json_object_get_string_member_with_default(line, labels[k], ""));
		g_string_append(out, " 1\n");
	}
}

/* In Prometheus, a bucket includes all smaller ones. */
static void
put_histogram(const VmqHistogram *histogram, void *data)
{
	GString *out = data;
	char     number[G_ASCII_DTOSTR_BUF_SIZE];
	int64_t  n = 0;

	put_head(out, histogram->name, histogram->help, "histogram");
	for (unsigned i = 0; i < VMQ_HISTOGRAM_LIMITS; i++) {
		n += histogram->counts[i];
		g_ascii_formatd(number, sizeof(number), "%.10g",
		                (double) histogram->limits_ns[i] / 1e9);
		g_string_append_printf(out, "%s_bucket{le=\"%s\"} %" G_GINT64_FORMAT "\n",
		                       histogram->name, number, n);
	}
	n += histogram->counts[VMQ_HISTOGRAM_LIMITS];
	g_ascii_formatd(number, sizeof(number), "%.9f", (double) histogram->sum_ns / 1e9);
	g_string_append_printf(out,
	                       "%s_bucket{le=\"+Inf\"} %" G_GINT64_FORMAT "\n%s_sum %s\n"
	                       "%s_count %" G_GINT64_FORMAT "\n",
	                       histogram->name, n, histogram->name, number, histogram->name, n);
}

static void
put_cpu_time(GString *out)
{
	const char     *name = "vibemq_control_cpu_seconds_total";
	struct timespec used = {0};

	g_assert(vmq_worker_here() == 0);
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
	put_head(out, name, "CPU time of the thread that serves all links between nodes",
	         "counter");
	g_string_append_printf(out, "%s %ld.%09ld\n", name, (long) used.tv_sec, used.tv_nsec);
}

/* Prometheus rejects a page that has a name twice, so a counter yields to any other series. */
typedef struct {
	GString    *out;
	GHashTable *names; /* those that `out` has */
	GString    *left_out;
	bool        is_name_free; /* of the latest counter */
} Counters;

static void
note_names(GHashTable *names, const char *text)
{
	static const char head[] = "\n# TYPE ";

	for (const char *at = text; (at = strstr(at, head)) != NULL;) {
		at += strlen(head);

		size_t size = strcspn(at, " ");
		char  *name = g_strndup(at, size);

		if (g_str_has_prefix(at + size, " histogram")) {
			g_hash_table_add(names, g_strconcat(name, "_bucket", NULL));
			g_hash_table_add(names, g_strconcat(name, "_sum", NULL));
			g_hash_table_add(names, g_strconcat(name, "_count", NULL));
		}
		g_hash_table_add(names, name);
	}
}

static void
put_counter_if_free(const char *name, const char *help, int64_t value, void *data)
{
	Counters *counters = data;
	int       size = (int) strcspn(name, "{");

	if (help != NULL) {
		counters->is_name_free = g_hash_table_add(counters->names, g_strndup(name, size));
		if (!counters->is_name_free)
			g_string_append_printf(counters->left_out, ", %.*s", size, name);
	}
	if (counters->is_name_free)
		put_counter(name, help, value, counters->out);
}

static void
put_counters(GString *out)
{
	g_autoptr(GHashTable) names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	g_autoptr(GString) left_out = g_string_new(NULL);

	note_names(names, out->str);
	vmq_counter_foreach_valid(put_counter_if_free, &(Counters){out, names, left_out});
	if (left_out->len > 0)
		vmq_error_limited(
			3600000, "http",
			"counters of a plugin are left out of /metrics, because the broker "
			"has series with their names; rename them: %s",
			left_out->str + strlen(", "));
}

char *
metrics_print(JsonArray *lines)
{
	GString *out = g_string_new(NULL);

	for (unsigned i = 0; i < G_N_ELEMENTS(all_series); i++)
		put_series(out, &all_series[i], lines);
	for (unsigned i = 0; i < G_N_ELEMENTS(group_series); i++)
		put_group_series(out, &group_series[i], lines);
	for (unsigned i = 0; i < G_N_ELEMENTS(total_series); i++)
		put_total(out, &total_series[i], lines);
	for (unsigned i = 0; i < G_N_ELEMENTS(queue_series); i++)
		put_queue_series(out, &queue_series[i], lines);
	put_cpu_time(out);
	put_hold(out, lines);
	put_health(out, json_array_get_object_element(lines, 0));
	put_problems(out, lines);
	vmq_histogram_foreach(put_histogram, out);
	put_counters(out);
	return g_string_free(out, FALSE);
}
