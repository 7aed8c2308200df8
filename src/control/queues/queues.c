/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queues.c - the command queues: the largest queues of the cluster
 *
 * Each worker of each node answers the internal command "queues-here" with its largest queues and its
 * totals; the metrics are made of that, too. The node that was asked merges these. Rates need two looks,
 * so it asks again after a second if some are missing.
 */
#include "control/queues/queues.h"

#include "base/quote.h"
#include "control/common/ask.h"
#include "control/common/commands.h"
#include "control/common/paging.h"
#include "control/queues/queue.h"
#include "core/common/client.h"
#include "session/inspect.h"
#include "session/limits/waiting.h"

#include <internal/control.h>
#include <internal/survey.h>
#include <vibemq/loop.h>

/* A long name counts as one more step for each of so many bytes. */
#define LOOK_BYTES 64

/* ---- arguments ---- */

typedef enum { BY_SIZE, BY_MESSAGES, BY_OLDEST, BY_FULL, N_ORDERS } Order;

static const char *const order_names[] = {"size", "messages", "oldest", "full"};

/* NULL: an argument is wrong, and `answer` has the error. */
static Paging *
read_arguments(const VmqRequest *request, VmqAnswer *answer, Order *order)
{
	const char *by = request_get_or(request, "by", "size");

	for (*order = BY_SIZE; *order < N_ORDERS; ++*order)
		if (g_str_equal(by, order_names[*order]))
			return paging_new(request, answer);
	vmq_answer_error(answer, "by: \"%s\" is none of size, messages, oldest, full", by);
	return NULL;
}

/* Returns whether the queue is among the first. One that is stuck precedes all others. */
static bool
rank(Paging *paging, Order order, const Waiting *queue, const char *name)
{
	const uint64_t values[] = {queue->bytes, queue->n + queue->n_in_flight,
	                           (uint64_t) queue->oldest_s, (uint64_t) MAX(queue->percent, 0)};

	paging_key_number(paging, queue->obstacle != NULL);
	paging_key_number(paging, values[order]);
	paging_key_number(paging, values[BY_MESSAGES]);
	return paging_wants_named(paging, vmq_bytes(name));
}

/* ---- one worker ---- */

typedef struct {
	Paging  *paging; /* of VmqAddr */
	Order    order;
	uint64_t position;
	bool     has_seen_all;
	int64_t  n_queues, n_half_full, n_stuck;
	Waiting  all;
} Walk;

/* Returns the steps that it took. */
static size_t
look_at(Walk *walk, const Session *session, const char *pattern)
{
	if (!waiting_is_backlog(session))
		return 1;

	const char *name = waiting_get_name(session);

	if (queue_name_matches(session, pattern)) {
		Waiting queue = walk->order == BY_OLDEST ? waiting_inspect(session)
		                                         : waiting_inspect_size(session);
		VmqAddr addr = session_addr(session);

		walk->n_queues++;
		walk->n_half_full += queue.percent > 50;
		walk->n_stuck += queue.obstacle != NULL;
		walk->all.n += queue.n;
		walk->all.n_in_flight += queue.n_in_flight;
		walk->all.bytes += queue.bytes;
		walk->all.sealed_bytes += queue.sealed_bytes;
		if (rank(walk->paging, walk->order, &queue, name))
			paging_add(walk->paging, g_memdup2(&addr, sizeof(addr)));
	}
	return 2 + strlen(name) / LOOK_BYTES;
}

static void
put_unless_negative(VmqAnswer *answer, const char *key, int64_t number)
{
	if (number >= 0)
		vmq_answer_number(answer, key, number);
}

static void
put_size(VmqAnswer *answer, const Waiting *queue)
{
	vmq_answer_number(answer, "in_flight", (int64_t) queue->n_in_flight);
	vmq_answer_number(answer, "messages", (int64_t) queue->n);
	vmq_answer_number(answer, "size_bytes", (int64_t) queue->bytes);
	vmq_answer_number(answer, "on_disk_bytes", (int64_t) queue->sealed_bytes);
}

/* A bridge or an export is connected to its session even while its target is away. */
static const char *
name_state(const Waiting *queue, const SessionInfo *info)
{
	if (queue->obstacle != NULL)
		return "stuck";
	if (!queue->is_served && info->kind != SESSION_DEAD_LETTERS)
		return "away";
	return session_kind_rules[info->kind].is_inside ? NULL : "connected";
}

static void
put_queue(VmqAnswer *answer, Session *session)
{
	Waiting           queue = waiting_inspect(session);
	SessionInfo       info = session_inspect(session);
	const QueueRates *rates = queue.n > 0 ? waiting_measure(session) : NULL;

	queue_put_name(answer, "queue", session);
	vmq_answer_text(answer, "state", name_state(&queue, &info));
	put_size(answer, &queue);
	put_unless_negative(answer, "percent_full", queue.percent);
	vmq_answer_number(answer, "oldest_s", queue.oldest_s);
	vmq_answer_number(answer, "dropped", (int64_t) info.n_dropped);
	if (rates != NULL) {
		vmq_answer_number(answer, "in_per_s", rates->in_per_s);
		vmq_answer_number(answer, "out_per_s", rates->out_per_s);
		put_unless_negative(answer, "full_in_s", rates->full_in_s);
		put_unless_negative(answer, "empty_in_s", rates->empty_in_s);
	}
	vmq_answer_text(answer, "why", queue.obstacle);
}

static VmqAnswerState
put_page(Walk *walk, VmqAnswer *answer)
{
	for (const VmqAddr *addr; (addr = paging_next(walk->paging)) != NULL;) {
		Session *session = session_find_at(*addr);

		if (session != NULL && waiting_has_any(session))
			put_queue(answer, session);
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
	}
	vmq_answer_line(answer, "all_queues");
	vmq_answer_number(answer, "queues", walk->n_queues);
	vmq_answer_number(answer, "half_full", walk->n_half_full);
	vmq_answer_number(answer, "stuck", walk->n_stuck);
	put_size(answer, &walk->all);
	return VMQ_ANSWER_DONE;
}

static void
clear_walk(void *data)
{
	paging_free(((Walk *) data)->paging);
}

static VmqAnswerState
run_here(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	Walk       *walk = vmq_request_get_state(request, sizeof(Walk), clear_walk);
	const char *pattern = vmq_request_get(request, "queue");

	if (walk->paging == NULL)
		walk->paging = read_arguments(request, answer, &walk->order);
	if (walk->paging == NULL)
		return VMQ_ANSWER_DONE;
	while (!walk->has_seen_all && !vmq_answer_is_full(answer)) {
		const Session *session = sessions_next_with_groups(&walk->position);

		walk->has_seen_all = session == NULL;
		if (session != NULL)
			vmq_answer_charge(answer, look_at(walk, session, pattern));
	}
	return walk->has_seen_all ? put_page(walk, answer) : VMQ_ANSWER_MORE;
}

/* ---- all nodes ---- */

typedef enum { FIRST_LOOK, PAUSE, SECOND_LOOK, SORTED } Step;

typedef struct {
	Step    step;
	Paging *paging; /* of indexes of the survey's lines */
	Order   order;
	Survey *survey;
	int64_t pause_ends_ms;
} Merge;

static void
look(Merge *merge, const VmqRequest *request, Step step)
{
	survey_free(merge->survey);
	merge->step = step;
	merge->survey = survey_new(request->node != NULL ? VMQ_ASK_ONLY_HERE : VMQ_ASK_INTERNAL,
	                           "queues-here", "queue", request_get_or(request, "queue", "*"),
	                           "by", order_names[merge->order], "count",
	                           request_get_or(request, "count", "50"), NULL);
}

static bool
lacks_rates(const GPtrArray *lines)
{
	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "queue") &&
		    line_number(lines->pdata[i], "messages") > 0 &&
		    !json_object_has_member(lines->pdata[i], "in_per_s"))
			return true;
	return false;
}

static void
sort(Merge *merge, const GPtrArray *lines)
{
	merge->step = SORTED;
	for (unsigned i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];
		Waiting     queue = {.n = (uint64_t) line_number(line, "messages"),
		                     .n_in_flight = (uint64_t) line_number(line, "in_flight"),
		                     .bytes = (uint64_t) line_number(line, "size_bytes"),
		                     .oldest_s = line_number(line, "oldest_s"),
		                     .percent = line_number(line, "percent_full"),
		                     .obstacle = line_optional(line, "why")};

		if (line_is(line, "queue") &&
		    rank(merge->paging, merge->order, &queue, line_text(line, "queue")))
			paging_add(merge->paging, g_memdup2(&i, sizeof(i)));
	}
}

/* The line keeps the name of the node that has the queue. */
static void
pass_on(VmqAnswer *answer, JsonObject *line)
{
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), line);
	g_autofree char *text = quote_mend_json(json_to_string(node, FALSE));

	answer_end(answer);
	g_string_append_printf(answer->text, "%s\n", text);
}

static void
put_totals(VmqAnswer *answer, const GPtrArray *lines)
{
	static const char *const keys[] = {"queues",     "half_full",     "stuck",    "messages",
	                                   "size_bytes", "on_disk_bytes", "in_flight"};
	g_autoptr(JsonObject) totals = json_object_new();

	json_object_set_string_member(totals, "type", "all_queues");
	for (unsigned k = 0; k < G_N_ELEMENTS(keys); k++) {
		uint64_t sum = 0;

		for (unsigned i = 0; i < lines->len; i++)
			if (line_is(lines->pdata[i], "all_queues"))
				sum += (uint64_t) line_number(lines->pdata[i], keys[k]);
		json_object_set_int_member(totals, keys[k], (int64_t) sum);
	}
	pass_on(answer, totals);
}

static VmqAnswerState
put_sorted(Merge *merge, const GPtrArray *lines, VmqAnswer *answer)
{
	for (const unsigned *i; (i = paging_next(merge->paging)) != NULL;) {
		pass_on(answer, lines->pdata[*i]);
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
	}
	put_totals(answer, lines);
	for (unsigned i = 0; i < lines->len; i++)
		if (line_is(lines->pdata[i], "error"))
			pass_on(answer, lines->pdata[i]);
	return VMQ_ANSWER_DONE;
}

static void
clear_merge(void *data)
{
	Merge *merge = data;

	paging_free(merge->paging);
	survey_free(merge->survey);
}

static VmqAnswerState
run_queues(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Merge *merge = vmq_request_get_state(request, sizeof(Merge), clear_merge);

	if (merge->paging == NULL) {
		merge->paging = read_arguments(request, answer, &merge->order);
		if (merge->paging == NULL)
			return VMQ_ANSWER_DONE;
		look(merge, request, FIRST_LOOK);
	}
	if (merge->step == PAUSE && vmq_now_ms() > merge->pause_ends_ms)
		look(merge, request, SECOND_LOOK);

	const GPtrArray *lines = survey_get_lines(merge->survey);

	if (lines != NULL && merge->step == FIRST_LOOK && lacks_rates(lines)) {
		merge->step = PAUSE;
		merge->pause_ends_ms = vmq_now_ms() + METER_LEAST_MS;
	}
	if (merge->step == PAUSE)
		return ask_sleep(request, merge->pause_ends_ms + 1);
	if (lines == NULL)
		return VMQ_ANSWER_LATER;
	if (merge->step != SORTED)
		sort(merge, lines);
	return put_sorted(merge, lines, answer);
}

static const VmqArgument arguments[] = {
	{.name = "queue",
         .value = "PATTERN",
         .is_first = true,
         .help = "only queues whose name is like this: * stands for any text, ? for a character"},
	{.name = "by", .value = "COLUMN", .help = "the order: size, messages, oldest or full"},
	{.name = "count", .value = "NUMBER", .help = "how many queues, up to 500; default: 50"},
	{.name = NULL},
};

const VmqCommand queues_commands[] = {
	{.name = "queues",
         .help = "lists the largest queues of clients, groups, bridges and exports",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_queues},
	{.name = "queues-here",
         .help = "lists the largest queues of each worker",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_INTERNAL | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_here},
	{.name = NULL},
};
