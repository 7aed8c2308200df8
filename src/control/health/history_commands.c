/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_commands.c - the commands "timeline" and "charts", which merge what all nodes remember
 *
 * The node that is asked sends each node an internal command, and converts the times to its own clock.
 */
#include "control/health/history_commands.h"

#include "base/clock.h"
#include "control/common/commands.h"
#include "control/common/paging.h"
#include "control/health/health.h"
#include "control/health/history.h"

#include <internal/control.h>
#include <internal/survey.h>
#include <vibemq/conf.h>

#define DEFAULT_COUNT "100"
#define MAX_COUNT     500
#define MAX_STEPS     336

/* Nodes that record the same text about the cluster within this time mean the same event. */
#define SAME_EVENT_MS 30000

static const char *const figure_names[N_FIGURES] = {
	"measured_ms", "client_ms", "received", "sent", "dropped", "waiting", "cluster_client_ms"};

typedef struct {
	int64_t     since_ms, until_ms; /* before now */
	guint64     count;
	const char *kind, *text;
} Filter;

typedef struct {
	int64_t     at_ms, count, id;
	int64_t     place;      /* among the lines, which orders the events of one millisecond */
	bool        is_copy;    /* another node than `node` has told it */
	bool        is_matched; /* it has no id, and a copy of it was found */
	const char *node, *kind, *level, *subject, *text;
	GPtrArray  *nodes; /* all that have recorded it; NULL: it is merged into another row */
} Row;

typedef struct {
	Survey       *survey;
	bool          is_local;
	int64_t       asked_ms;
	GStringChunk *texts;
	GHashTable   *missing; /* node -> why */
	GHashTable   *skews;   /* node -> how far its clock is ahead */
	GArray       *rows;
	int64_t       steps[MAX_STEPS][N_FIGURES];
} Query;

/* ---- both commands ---- */

static bool
read_duration(const VmqRequest *request, const char *name, int64_t *ms, VmqAnswer *answer)
{
	const char *text = vmq_request_get(request, name);

	if (text == NULL || (vmq_parse_duration(text, ms) && *ms >= 0 && *ms <= PAST_MAX_NUMBER))
		return true;
	vmq_answer_error(answer, "%s: write a duration with its unit, such as 30m, 12h or 7d",
	                 name);
	return false;
}

static char *
keep_text(const Query *query, JsonObject *line, const char *key)
{
	return g_string_chunk_insert_const(query->texts, line_text(line, key));
}

static int64_t
get_number(JsonObject *line, const char *key)
{
	return CLAMP(line_number(line, key), 0, PAST_MAX_NUMBER);
}

/* The node has read its clock between the question and its first line. Any other time is skew. */
static int64_t
find_skew(const Query *query, JsonObject *line)
{
	char   *node = keep_text(query, line, "node");
	int64_t its_ms = get_number(line, "now_ms"), now_ms = clock_wall_ms();
	int64_t skew_ms = its_ms - CLAMP(its_ms, query->asked_ms, now_ms);

	if (!g_hash_table_contains(query->skews, node))
		g_hash_table_insert(query->skews, node, g_memdup2(&skew_ms, sizeof(skew_ms)));
	return *(const int64_t *) g_hash_table_lookup(query->skews, node);
}

static void
take_event(Query *query, JsonObject *line, bool is_copy)
{
	Row row = {.at_ms = get_number(line, "at_ms") - find_skew(query, line),
	           .count = get_number(line, "count"),
	           .id = get_number(line, "id"),
	           .place = query->rows->len,
	           .is_copy = is_copy,
	           .node = keep_text(query, line, is_copy ? "origin" : "node"),
	           .kind = keep_text(query, line, "kind"),
	           .level = keep_text(query, line, "level"),
	           .subject = keep_text(query, line, "subject"),
	           .text = keep_text(query, line, "text")};

	g_array_append_val(query->rows, row);
}

static void
take_step(int64_t *figures, JsonObject *line)
{
	for (Figure i = 0; i < N_FIGURES; i++) {
		int64_t value = get_number(line, figure_names[i]);

		figures[i] = i == FIGURE_MEASURED_MS || i == FIGURE_CLUSTER_CLIENT_MS
		                     ? MAX(figures[i], value)
		                     : figures[i] + value;
	}
}

static void
on_line(JsonObject *line, void *data)
{
	Query      *query = data;
	const char *type = line_text(line, "type");

	if (g_str_equal(type, "event"))
		take_event(query, line, false);
	else if (g_str_equal(type, "copy") && !query->is_local)
		take_event(query, line, true);
	else if (g_str_equal(type, "step") && get_number(line, "step") < MAX_STEPS)
		take_step(query->steps[get_number(line, "step")], line);
	else if (g_str_equal(type, "down") && !query->is_local)
		g_hash_table_insert(query->missing, keep_text(query, line, "peer"),
		                    (char *) "it is down");
	else if (g_str_equal(type, "error"))
		g_hash_table_insert(query->missing, keep_text(query, line, "node"),
		                    keep_text(query, line, "error"));
}

static unsigned
get_flags(const VmqRequest *request)
{
	return request->node != NULL ? VMQ_ASK_ONLY_HERE : VMQ_ASK_INTERNAL;
}

static void
begin_query(Query *query, const VmqRequest *request, int64_t asked_ms, Survey *survey)
{
	query->survey = survey;
	query->is_local = request->node != NULL;
	query->asked_ms = asked_ms;
	query->texts = g_string_chunk_new(4096);
	query->missing = g_hash_table_new(NULL, NULL);
	query->skews = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	query->rows = g_array_new(FALSE, FALSE, sizeof(Row));
	survey_set_callbacks(survey, on_line, NULL, query);
}

static void
clear_query(void *data)
{
	Query *query = data;

	if (query->survey == NULL)
		return;
	survey_free(query->survey);
	for (unsigned i = 0; i < query->rows->len; i++)
		g_clear_pointer(&g_array_index(query->rows, Row, i).nodes, g_ptr_array_unref);
	g_array_unref(query->rows);
	g_hash_table_unref(query->missing);
	g_hash_table_unref(query->skews);
	g_string_chunk_free(query->texts);
}

static void
put_missing_events(void *node, void *why, void *answer)
{
	answer_warn(answer,
	            "the history of %s is missing, except the losses, dead letters and health "
	            "changes that it has sent to other nodes: %s",
	            (char *) node, (char *) why);
}

static void
put_missing_steps(void *node, void *why, void *answer)
{
	answer_warn(answer,
	            "the share of %s in the charts is missing, except for the "
	            "clients that other nodes have counted: %s",
	            (char *) node, (char *) why);
}

/* ---- timeline ---- */

static bool
read_filter(const VmqRequest *request, Filter *filter, VmqAnswer *answer)
{
	g_autofree char *kinds = g_strjoinv(", ", (char **) timeline_kinds);

	*filter = (Filter){.kind = request_get_or(request, "kind", "all"),
	                   .text = request_get_or(request, "text", "")};
	if (!g_ascii_string_to_unsigned(request_get_or(request, "count", DEFAULT_COUNT), 10, 1,
	                                MAX_COUNT, &filter->count, NULL))
		vmq_answer_error(answer, "count: write a number from 1 to %d", MAX_COUNT);
	else if (!g_strv_contains(timeline_kinds, filter->kind) &&
	         !g_str_equal(filter->kind, "all") && !g_str_equal(filter->kind, "problem"))
		vmq_answer_error(answer, "kind: write %s, problem or all", kinds);
	else if (strlen(filter->text) > TIMELINE_TEXT_BYTES)
		vmq_answer_error(answer, "text: write at most %d bytes", TIMELINE_TEXT_BYTES);
	else
		return read_duration(request, "since", &filter->since_ms, answer) &&
		       read_duration(request, "until", &filter->until_ms, answer);
	return false;
}

static bool
matches(const Filter *filter, const TimelineEvent *event, int64_t ago_ms)
{
	return (filter->since_ms == 0 || ago_ms <= filter->since_ms) &&
	       (filter->until_ms == 0 || ago_ms >= filter->until_ms) &&
	       (g_str_equal(filter->kind, "all") ||
	        g_str_equal(filter->kind, timeline_kinds[event->kind]) ||
	        (g_str_equal(filter->kind, "problem") && event->level != VMQ_LOG_INFO)) &&
	       (paging_matches(event->text, filter->text) ||
	        paging_matches(event->subject, filter->text));
}

static void
put_row(VmqAnswer *answer, const char *type, const Row *row)
{
	vmq_answer_line(answer, type);
	vmq_answer_number(answer, "at_ms", row->at_ms);
	vmq_answer_text(answer, "kind", row->kind);
	vmq_answer_text(answer, "level", row->level);
	vmq_answer_text(answer, "subject", row->subject);
	vmq_answer_number(answer, "count", row->count);
	vmq_answer_text(answer, "text", row->text);
}

static void
put_own_event(VmqAnswer *answer, const TimelineEvent *event)
{
	static const char *const series[VMQ_N_EVENT_KINDS] = {[VMQ_EVENT_HEALTH] = "recoveries",
	                                                      [VMQ_EVENT_CHANGE] = "such commands",
	                                                      [VMQ_EVENT_LOGIN] = "failed logins"};
	g_autoptr(GString) text = g_string_new(event->text);
	bool is_copy = event->origin[0] != '\0';

	if (series[event->kind] != NULL && event->count > 1)
		g_string_append_printf(text, " (the last of %" G_GUINT64_FORMAT " %s)",
		                       event->count, series[event->kind]);
	put_row(answer, is_copy ? "copy" : "event",
	        &(Row){.at_ms = history_get_time(event),
	               .count = (int64_t) event->count,
	               .kind = timeline_kinds[event->kind],
	               .level = timeline_levels[event->level],
	               .subject = event->subject,
	               .text = text->str});
	vmq_answer_number(answer, "id", (int64_t) event->id);
	vmq_answer_text(answer, "origin", is_copy ? event->origin : NULL);
	vmq_answer_number(answer, "now_ms", clock_wall_ms());
}

static int
compare_times(gconstpointer a, gconstpointer b)
{
	int64_t one = history_get_time(*(TimelineEvent *const *) a);
	int64_t other = history_get_time(*(TimelineEvent *const *) b);

	return (one > other) - (one < other);
}

/*
 * The newest first. One more than is wanted shows that there are older ones. Copies are counted
 * apart, because the node that asks may ignore them.
 */
static GPtrArray *
choose_events(const Filter *filter)
{
	g_autoptr(GPtrArray) all = timeline_copy();
	GPtrArray *chosen = g_ptr_array_new_with_free_func(g_free);
	int64_t    now_ms = clock_wall_ms();
	unsigned   n_own = 0, n_copies = 0;

	g_ptr_array_sort(all, compare_times); /* a copy may have come late */
	for (unsigned i = all->len; i-- > 0;) {
		const TimelineEvent *event = all->pdata[i];

		if (matches(filter, event, now_ms - history_get_time(event)) &&
		    (event->origin[0] != '\0' ? n_copies++ : n_own++) <= filter->count)
			g_ptr_array_add(chosen, g_steal_pointer(&all->pdata[i]));
	}
	return chosen;
}

static VmqAnswerState
run_own_timeline(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
                 G_GNUC_UNUSED uint64_t *position)
{
	Filter filter;

	if (!history_follow_clock() || !read_filter(request, &filter, answer))
		return VMQ_ANSWER_DONE;

	void **slot = vmq_request_get_slot(request, (GDestroyNotify) g_ptr_array_unref);

	if (*slot == NULL)
		*slot = choose_events(&filter);

	GPtrArray *left = *slot;

	for (; left->len > 0; g_ptr_array_remove_index(left, left->len - 1)) {
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
		put_own_event(answer, left->pdata[left->len - 1]);
	}
	health_put_down(request, answer);
	return VMQ_ANSWER_DONE;
}

static int
oldest_first(gconstpointer a, gconstpointer b)
{
	const Row *one = *(Row *const *) a, *other = *(Row *const *) b;

	if (one->at_ms != other->at_ms)
		return one->at_ms < other->at_ms ? -1 : 1;
	return (one->place > other->place) - (one->place < other->place);
}

/* The rows of one event follow each other. First comes the latest version, if possible from its own node. */
static int
compare_versions(gconstpointer a, gconstpointer b)
{
	const Row *one = a, *other = b;

	if (one->node != other->node)
		return strcmp(one->node, other->node);
	if (one->id != other->id)
		return one->id < other->id ? -1 : 1;
	if (one->id != 0 && one->count != other->count)
		return one->count > other->count ? -1 : 1;
	return one->is_copy - other->is_copy;
}

/* Events in an old file have no id, so text and time must identify the original. */
static bool
match_original(GArray *rows, unsigned first_of_node, const Row *copy)
{
	for (Row *row = &g_array_index(rows, Row, first_of_node); row->id == 0; row++) {
		if (!row->is_matched && row->text == copy->text &&
		    ABS(row->at_ms - copy->at_ms) <= SAME_EVENT_MS) {
			row->is_matched = true;
			return true;
		}
	}
	return false;
}

/* Returns one row for each event of each node, the oldest first. */
static GPtrArray *
drop_duplicates(GArray *rows)
{
	GPtrArray *distinct = g_ptr_array_new();

	g_array_sort(rows, compare_versions);
	for (unsigned i = 0, first_of_node = 0; i < rows->len; i++) {
		Row *row = &g_array_index(rows, Row, i);

		if (i == 0 || row[-1].node != row->node)
			first_of_node = i;
		else if (row->id != 0 &&
		         (row[-1].id == row->id ||
		          (row->is_copy && match_original(rows, first_of_node, row))))
			continue;
		g_ptr_array_add(distinct, row);
	}
	g_ptr_array_sort(distinct, oldest_first);
	return distinct;
}

/*
 * Whether other nodes can have seen the same occurrence, because it is about another node or the cluster.
 * `sharing` has the nodes whose last verdict was such a one: that they are healthy again is one event, too.
 */
static bool
is_shared(const Row *row, GHashTable *sharing)
{
	static const char *const causes[] = {"node_down", "handover",    "no_journal",
	                                     "old_node",  "coordinator", "stop_prepared",
	                                     NULL};

	if (g_str_equal(row->kind, "run"))
		return g_str_equal(row->subject, "stop");
	if (g_str_equal(row->kind, "loss")) /* without a count: a group or a session has ended */
		return row->count == 0;
	if (!g_str_equal(row->kind, "health") || row->count > 0)
		return g_str_equal(row->kind, "node") || g_str_equal(row->kind, "failover");

	bool was_shared = g_hash_table_remove(sharing, row->node);

	if (!g_strv_contains(causes, row->subject))
		return was_shared && *row->subject == '\0';
	g_hash_table_add(sharing, (char *) row->node);
	return true;
}

/* Returns the rows that are left. */
static GPtrArray *
merge_rows(GArray *rows)
{
	g_autoptr(GHashTable) latest =
		g_hash_table_new(NULL, NULL); /* equal texts are one pointer */
	g_autoptr(GHashTable) sharing = g_hash_table_new(NULL, NULL);
	g_autoptr(GPtrArray) distinct = drop_duplicates(rows);
	GPtrArray *merged = g_ptr_array_new();

	for (unsigned i = 0; i < distinct->len; i++) {
		Row *row = distinct->pdata[i];
		bool may_merge = is_shared(row, sharing);
		Row *first = may_merge ? g_hash_table_lookup(latest, row->text) : NULL;

		if (first == NULL || row->at_ms - first->at_ms > SAME_EVENT_MS ||
		    g_ptr_array_find(first->nodes, row->node, NULL)) {
			first = row;
			row->nodes = g_ptr_array_new();
			if (may_merge)
				g_hash_table_insert(latest, (char *) row->text, row);
			g_ptr_array_add(merged, row);
		}
		g_ptr_array_add(first->nodes, (char *) row->node);
	}
	return merged;
}

static int
compare_names(gconstpointer a, gconstpointer b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

static VmqAnswerState
run_timeline(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
             G_GNUC_UNUSED uint64_t *position)
{
	Query  *query = vmq_request_get_state(request, sizeof(Query), clear_query);
	int64_t now_ms = clock_wall_ms();
	Filter  filter;

	if (!read_filter(request, &filter, answer))
		return VMQ_ANSWER_DONE;
	if (query->survey == NULL)
		begin_query(query, request, now_ms,
		            survey_new(get_flags(request), "own-timeline", "kind", filter.kind,
		                       "text", filter.text, "since",
		                       request_get_or(request, "since", "0s"), "until",
		                       request_get_or(request, "until", "0s"), "count",
		                       request_get_or(request, "count", DEFAULT_COUNT), NULL));
	if (survey_get_lines(query->survey) == NULL)
		return VMQ_ANSWER_LATER;

	g_autoptr(GPtrArray) rows = merge_rows(query->rows);

	for (unsigned i = rows->len - MIN(rows->len, (unsigned) filter.count); i < rows->len; i++) {
		const Row *row = rows->pdata[i];

		g_ptr_array_sort(row->nodes, compare_names);
		g_ptr_array_add(row->nodes, NULL);

		g_autofree char *nodes = g_strjoinv(", ", (char **) row->nodes->pdata);

		put_row(answer, "event", row);
		vmq_answer_text(answer, "nodes", *nodes != '\0' ? nodes : NULL);
	}
	if (rows->len > filter.count) {
		answer_warn(answer, "there are older events: use --until, --kind or --count");
		vmq_answer_text(answer, "code", "more");
	}
	g_hash_table_foreach(query->missing, put_missing_events, answer);
	return VMQ_ANSWER_DONE;
}

/* ---- charts ---- */

/* Returns the number of steps; 0: the answer has an error. */
static unsigned
read_span(const VmqRequest *request, int64_t *step_ms, VmqAnswer *answer)
{
	int64_t span_ms = MINUTE_MS * 60 * 24;

	if (!read_duration(request, "since", &span_ms, answer))
		return 0;
	if (span_ms < MINUTE_MS || span_ms > PAST_MINUTES * MINUTE_MS) {
		vmq_answer_error(answer, "since: write a duration from 1m to 7d");
		return 0;
	}
	*step_ms = ((span_ms - 1) / (MAX_STEPS * MINUTE_MS) + 1) * MINUTE_MS;
	return (unsigned) ((span_ms - 1) / *step_ms + 1);
}

static VmqAnswerState
run_own_charts(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
               G_GNUC_UNUSED uint64_t *position)
{
	int64_t  steps[MAX_STEPS][N_FIGURES] = {{0}}, step_ms = 0, ago_ms = 0;
	unsigned n = read_span(request, &step_ms, answer);

	if (n == 0 || !read_duration(request, "from", &ago_ms, answer) || !history_follow_clock())
		return VMQ_ANSWER_DONE;
	history_sum_up(clock_wall_ms() - ago_ms, step_ms, n, steps);
	for (unsigned i = 0; i < n; i++) {
		if (steps[i][FIGURE_MEASURED_MS] == 0)
			continue;
		vmq_answer_line(answer, "step");
		vmq_answer_number(answer, "step", i);
		for (Figure k = 0; k < N_FIGURES; k++)
			vmq_answer_number(answer, figure_names[k], steps[i][k]);
	}
	health_put_down(request, answer);
	return VMQ_ANSWER_DONE;
}

static void
put_step(VmqAnswer *answer, int64_t at_ms, const int64_t *figures, bool is_local)
{
	int64_t ms = figures[FIGURE_MEASURED_MS];
	int64_t client_ms =
		MAX(figures[FIGURE_CLIENT_MS], is_local ? 0 : figures[FIGURE_CLUSTER_CLIENT_MS]);

	if (ms == 0)
		return;
	vmq_answer_line(answer, "step");
	vmq_answer_number(answer, "since_s", at_ms / 1000);
	vmq_answer_number(answer, "measured_s", MAX(1, (ms + 500) / 1000));
	vmq_answer_number(answer, "clients", (client_ms + ms / 2) / ms);
	for (Figure i = FIGURE_RECEIVED; i <= FIGURE_WAITING; i++)
		vmq_answer_number(answer, figure_names[i], figures[i]);
}

static VmqAnswerState
run_charts(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Query   *query = vmq_request_get_state(request, sizeof(Query), clear_query);
	int64_t  step_ms = 0, asked_ms = query->survey != NULL ? query->asked_ms : clock_wall_ms();
	unsigned n = read_span(request, &step_ms, answer);

	if (n == 0)
		return VMQ_ANSWER_DONE;

	int64_t          from_ms = (asked_ms / step_ms + 1 - n) * step_ms;
	g_autofree char *ago = g_strdup_printf("%" G_GINT64_FORMAT "ms", asked_ms - from_ms);

	if (query->survey == NULL)
		begin_query(query, request, asked_ms,
		            survey_new(get_flags(request), "own-charts", "from", ago, "since",
		                       request_get_or(request, "since", "24h"), NULL));
	if (survey_get_lines(query->survey) == NULL)
		return VMQ_ANSWER_LATER;
	vmq_answer_line(answer, "span");
	vmq_answer_number(answer, "since_s", from_ms / 1000);
	vmq_answer_number(answer, "step_s", step_ms / 1000);
	vmq_answer_number(answer, "steps", n);
	vmq_answer_number(answer, "at_ms", asked_ms);
	for (unsigned i = 0; i < n; i++)
		put_step(answer, from_ms + i * step_ms, query->steps[i], query->is_local);
	g_hash_table_foreach(query->missing, put_missing_steps, answer);
	return VMQ_ANSWER_DONE;
}

static const VmqArgument of_timeline[] = {
	{.name = "since", .value = "DURATION", .help = "only events that are younger, such as 12h"},
	{.name = "until", .value = "DURATION", .help = "only events that are older"},
	{.name = "kind",
         .value = "KIND",
         .help = "run, node, failover, health, loss, reload, change, login or denial; "
                 "problem: all warnings and "
                 "errors"},
	{.name = "text", .value = "TEXT", .help = "only events that mention this"},
	{.name = "count", .value = "N", .help = "the latest so many, up to 500; default: 100"},
	{.name = NULL},
};

/* Operators have all but the first. */
static const VmqArgument of_charts[] = {
	{.name = "from", .value = "DURATION", .help = "how long ago the first step began"},
	{.name = "since", .value = "DURATION", .help = "how far back, up to 7d; default: 24h"},
	{.name = NULL},
};

const VmqCommand history_commands[] = {
	{"timeline", "lists past events: changes of health, restarts, failovers and losses",
         of_timeline, VMQ_COMMAND_ONE_NODE, run_timeline, NULL},
	{"charts", "lists how many clients and messages there were in the last day or week",
         of_charts + 1, VMQ_COMMAND_ONE_NODE, run_charts, NULL},
	{"own-timeline", "a node's part of timeline", of_timeline, VMQ_COMMAND_INTERNAL,
         run_own_timeline, NULL},
	{"own-charts", "a node's part of charts", of_charts, VMQ_COMMAND_INTERNAL, run_own_charts,
         NULL},
	{.name = NULL},
};
