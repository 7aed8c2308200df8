/* SPDX-License-Identifier: Apache-2.0 */
/* withdraw_steps.c - the internal commands that each node runs for "withdraw" */
#include "control/queues/withdraw_steps.h"

#include "control/common/confirm.h"
#include "control/common/coverage.h"
#include "control/queues/queue.h"
#include "core/message/returns.h"
#include "core/plugins/tap.h"
#include "queue/sift.h"
#include "session/dead_queue.h"
#include "session/limits/room.h"
#include "session/storage/movers.h"
#include "session/withdraw.h"

#include <internal/survey.h>
#include <vibemq/loop.h>

/* So many queues of a worker may wait for the disk at the same time. */
#define QUEUES_AT_ONCE 64

/* ---- withdraw-watch ---- */

static VmqAnswerState
run_watch(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request,
          G_GNUC_UNUSED VmqAnswer *answer, uint64_t *position)
{
	if (*position == 0)
		movers_watch();
	*position = 1;
	return VMQ_ANSWER_LATER;
}

static void
end_watch(G_GNUC_UNUSED void *unused, uint64_t position)
{
	if (position != 0)
		movers_unwatch();
}

/* ---- withdraw-settle ---- */

/*
 * A worker sends its messages for other workers at the end of a turn. When all have ended a second
 * turn, control has put those for other nodes into their spools.
 */
#define TURNS_TO_SETTLE 2

typedef enum {
	SETTLE_FINDS_NODES, /* it is no use to wait for the spool of one that is missing */
	SETTLE_AWAITS_SPOOLS,
	SETTLE_AWAITS_LINKS, /* nobody acknowledges QoS 0, but a ping follows it over the same link */
} SettleState;

typedef struct {
	SettleState state;
	int64_t     until_ms;
	uint64_t    n_returns;   /* at the start */
	unsigned   *n_turns;     /* that all workers have ended since; a reference-counted box */
	GHashTable *goals;       /* see coverage_count_unrelayed() */
	uint64_t    n_unrelayed; /* its lowest result */
	Survey     *ping;
} Settling;

static void
on_turns_ended(void *data)
{
	unsigned *n_turns = data;

	if (++*n_turns < TURNS_TO_SETTLE && !commands_are_stopped)
		vmq_retire(n_turns, on_turns_ended);
	else
		g_atomic_rc_box_release(n_turns);
}

static void
clear_settling(void *data)
{
	Settling *self = data;

	g_atomic_rc_box_release(self->n_turns);
	g_hash_table_unref(self->goals);
	survey_free(self->ping);
}

/* Returns whether all nodes have answered. If one is missing, the answer gets its error. */
static bool
has_pinged(Settling *self, VmqAnswer *answer)
{
	if (self->ping == NULL)
		self->ping = survey_new(VMQ_ASK_INTERNAL, "withdraw-ping", NULL);

	const GPtrArray *errors = survey_get_lines(self->ping);
	const char      *own = answer->node;

	if (errors == NULL)
		return false;
	if (errors->len > 0) {
		answer->node = line_text(errors->pdata[0], "node");
		vmq_answer_error(answer, "%s", line_text(errors->pdata[0], "error"));
		vmq_answer_text(answer, VMQ_ERROR_CODE,
		                line_text(errors->pdata[0], VMQ_ERROR_CODE));
		answer->node = own;
	}
	g_clear_pointer(&self->ping, survey_free);
	return !answer->has_error;
}

/* The receipts of a withdrawal can take minutes on a slow link, so the command waits while the spools shrink. */
static bool
has_relayed(Settling *self)
{
	uint64_t n = coverage_count_unrelayed(self->goals);

	if (n < self->n_unrelayed) {
		self->n_unrelayed = n;
		self->until_ms = vmq_now_ms() + WITHDRAW_PATIENCE_S * 1000;
	}
	return n == 0;
}

static VmqAnswerState
run_settle(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Settling *self = vmq_request_get_state(request, sizeof(Settling), clear_settling);

	answer->awaits_disk = true; /* so it is called again soon */
	if (self->goals == NULL) {
		self->until_ms = vmq_now_ms() + WITHDRAW_PATIENCE_S * 1000;
		self->n_unrelayed = UINT64_MAX;
		self->n_returns = returns_get_count() + movers_count_of_groups();
		self->n_turns = g_atomic_rc_box_new0(unsigned);
		self->goals = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
		vmq_retire(g_atomic_rc_box_acquire(self->n_turns), on_turns_ended);
	}
	if (self->state == SETTLE_FINDS_NODES && has_pinged(self, answer))
		self->state = SETTLE_AWAITS_SPOOLS;
	if (self->state == SETTLE_AWAITS_SPOOLS && *self->n_turns == TURNS_TO_SETTLE &&
	    has_relayed(self))
		self->state = SETTLE_AWAITS_LINKS;
	if (self->state == SETTLE_AWAITS_SPOOLS && vmq_now_ms() >= self->until_ms)
		vmq_answer_error(answer,
		                 "its messages for other nodes have not advanced for %d seconds; "
		                 "try again when \"vibemqctl peers\" shows fewer",
		                 WITHDRAW_PATIENCE_S);
	if (self->state != SETTLE_AWAITS_LINKS || !has_pinged(self, answer))
		return answer->has_error ? VMQ_ANSWER_DONE : VMQ_ANSWER_LATER;
	vmq_answer_line(answer, "settled");
	vmq_answer_number(answer, "returns", (int64_t) self->n_returns);
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_ping(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request,
         G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED uint64_t *position)
{
	return VMQ_ANSWER_DONE;
}

/* ---- withdraw-sift ---- */

typedef enum { SCOPE_ALL, SCOPE_MOVERS, SCOPE_GROUPS, N_SCOPES } Scope;

/* The work on one session. */
typedef struct {
	VmqAddr     addr;
	Sift       *sift;
	uint64_t    n_outside; /* withdrawn from outside the queue */
	const char *key;       /* with SCOPE_MOVERS */
} Visit;

typedef struct {
	const char *filter;
	bool        is_dry;
	Scope       scope;
	char      **keys;
	Sifter     *sifter;
	uint64_t    next; /* a position of sessions_next_any(), or an index of `keys` */
	bool        has_begun_all;
	GQueue      visits;   /* those that are not done */
	unsigned    n_listed; /* movers */
	VmqSaving   saving;
} Sifting;

static void
free_visit(void *data)
{
	sift_free(((Visit *) data)->sift);
	g_free(data);
}

static void
clear_sifting(void *data)
{
	Sifting *self = data;

	g_queue_clear_full(&self->visits, free_visit);
	g_clear_pointer(&self->sifter, sifter_free);
	g_strfreev(self->keys);
}

/* Exports, their dead letters and the broker's other queues keep their messages. */
static bool
is_wanted(const Sifting *self, const Session *session)
{
	if (session->kind == SESSION_DEAD_LETTERS)
		return !tap_owns(vmq_bytes(dead_letters_get_owner(session)));
	if (self->scope == SCOPE_GROUPS)
		return session->kind == SESSION_GROUP_QUEUE || session->is_member;
	return session->kind == SESSION_CLIENT || session->kind == SESSION_GROUP_QUEUE ||
	       (session->kind == SESSION_PLUGIN && g_str_has_prefix(session->id, BRIDGE_PREFIX));
}

static void
put_mover(VmqAnswer *answer, const char *key, bool is_sifted)
{
	Mover mover = movers_find(key);

	if (mover.n_notes == 0)
		return;
	vmq_answer_line(answer, "mover");
	vmq_answer_text(answer, "key", key);
	vmq_answer_text(answer, "client", mover.client_id);
	vmq_answer_switch(answer, "moving", mover.is_moving && !mover.has_left_clean);
	vmq_answer_number(answer, "notes", mover.n_notes);
	vmq_answer_switch(answer, "sifted", is_sifted || mover.has_left_clean);
}

static void
put_failure(VmqAnswer *answer, const char *why)
{
	vmq_answer_line(answer, "failed");
	vmq_answer_text(answer, "error", why);
}

/* Returns NULL if there is no session to visit in this step. */
static Visit *
begin_visit(Sifting *self, VmqAnswer *answer)
{
	const char    *key = self->scope == SCOPE_MOVERS ? self->keys[self->next++] : NULL;
	const Session *session = self->scope != SCOPE_MOVERS ? sessions_next_any(&self->next)
	                         : key != NULL               ? movers_find(key).at_rest
	                                                     : NULL;

	self->has_begun_all = key == NULL && session == NULL;
	if (session == NULL || !is_wanted(self, session)) {
		if (key != NULL)
			put_mover(answer, key, session != NULL);
		return NULL;
	}

	Visit *visit = g_new(Visit, 1);

	*visit = (Visit){session->addr, sift_new(self->sifter), .key = key};
	return visit;
}

/* `is_sifted` is false if the session has begun to move. */
static void
end_visit(const Sifting *self, const Visit *visit, Session *session, bool is_sifted,
          VmqAnswer *answer)
{
	Withdrawn all =
		is_sifted ? session_withdraw(session, self->filter, self->is_dry) : (Withdrawn){0};

	all.n_withdrawn += sift_count(visit->sift);
	if (all.n_withdrawn > 0 && is_sifted && !self->is_dry)
		room_note_progress(session);
	if (all.n_withdrawn + all.n_in_flight > 0) {
		queue_put_name(answer, "withdrawn", session);
		vmq_answer_number(answer, "withdrawn", (int64_t) all.n_withdrawn);
		vmq_answer_number(answer, "still_in_flight", all.n_in_flight);
	}
	if (sift_get_failure(visit->sift) != NULL)
		put_failure(answer, sift_get_failure(visit->sift));
}

/*
 * Messages pass from the queue to the deferred list and to the window. So those two are sifted in the
 * same step as the last part of the queue.
 */
static SiftResult
go_on(const Sifting *self, const Visit *visit, VmqAnswer *answer)
{
	Session *session = session_find_at(visit->addr);
	bool     is_here = session != NULL && (self->is_dry || !movers_is_moving(session));

	if (is_here) {
		SiftResult result = sift_step(visit->sift, &session->queue, &answer->n_steps);

		if (result != SIFT_DONE)
			return result;
		vmq_answer_charge(answer, session->window.n + burst_get_deferred(session).n);
	} else if (session != NULL) {
		movers_note(session);
	}
	if (session != NULL)
		end_visit(self, visit, session, is_here, answer);
	if (visit->key != NULL)
		put_mover(answer, visit->key, is_here);
	return SIFT_DONE;
}

static VmqAnswerState
visit_sessions(Sifting *self, VmqAnswer *answer)
{
	unsigned n_waiting = 0; /* so many visits at the back wait for a disk */

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		Visit *visit;

		if (n_waiting < self->visits.length)
			visit = g_queue_pop_head(&self->visits);
		else if (!self->has_begun_all && n_waiting < QUEUES_AT_ONCE)
			visit = begin_visit(self, answer);
		else
			return n_waiting > 0 ? VMQ_ANSWER_LATER : VMQ_ANSWER_DONE;
		if (visit == NULL)
			continue;

		SiftResult result = go_on(self, visit, answer);

		if (result == SIFT_DONE)
			free_visit(visit);
		else
			(result == SIFT_MORE ? g_queue_push_head : g_queue_push_tail)(&self->visits,
			                                                              visit);
		n_waiting += result == SIFT_WAITS;
	}
	return VMQ_ANSWER_MORE;
}

static bool
begin_sifting(Sifting *self, const VmqRequest *request, VmqAnswer *answer)
{
	static const char *const names[N_SCOPES] = {"all", "movers", "groups"};

	self->filter = vmq_request_get(request, "filter");
	self->is_dry = !request->changes;
	while (self->scope < N_SCOPES &&
	       !g_str_equal(names[self->scope], vmq_request_get(request, "what")))
		self->scope++;
	if (self->scope == N_SCOPES || !vmq_filter_is_valid(self->filter)) {
		vmq_answer_error(answer,
		                 "withdraw-sift does not understand its what or its filter");
		return false;
	}
	if (!self->is_dry && movers_are_watched())
		returns_watch(self->filter); /* until the movers are no longer watched */
	if (!self->is_dry && self->scope == SCOPE_ALL)
		movers_forget_clean(); /* only now have all earlier messages arrived */
	self->keys = g_strsplit(request_get_or(request, "keys", ""), ",", -1);
	self->sifter = sifter_new(self->filter, self->is_dry ? NULL : &DROP_WITHDRAWN);
	return true;
}

/*
 * The list of movers comes last, so it has all that have left before they were visited. The journal is
 * awaited even if nothing has matched: an earlier withdrawal or an acknowledgement may not be safe yet.
 */
static VmqAnswerState
run_sift(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	Sifting *self = vmq_request_get_state(request, sizeof(Sifting), clear_sifting);

	answer->awaits_disk = true;
	if (self->sifter == NULL && !begin_sifting(self, request, answer))
		return VMQ_ANSWER_DONE;

	VmqAnswerState state = visit_sessions(self, answer);

	if (state != VMQ_ANSWER_DONE || self->is_dry)
		return state;
	for (const char *key; self->scope == SCOPE_ALL && (key = movers_get_key(self->n_listed));) {
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
		put_mover(answer, key, false);
		self->n_listed++;
	}
	if (answer->text->len > 0) /* an error of the journal would replace these lines */
		return VMQ_ANSWER_MORE;
	state = confirm_await_journal(&self->saving, answer);
	if (state != VMQ_ANSWER_DONE || answer->has_error)
		return state;
	if (!movers_are_watched())
		put_failure(answer,
		            "this node has joined or was disconnected meanwhile; try again");
	else if (movers_are_too_many())
		put_failure(answer, "more sessions have moved meanwhile than "
		                    "limits.max_backup_moves; try again");
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments_of_sift[] = {
	{.name = "filter", .value = "FILTER", .is_required = true, .help = "a topic filter"},
	{.name = "what", .value = "WHAT", .is_required = true, .help = "which sessions"},
	{.name = "keys", .value = "KEYS", .help = "the keys of sessions, with commas between them"},
	{.name = "remove", .changes = true, .help = "do not only count the messages"},
	{.name = NULL},
};

const VmqCommand withdraw_step_commands[] = {
	{.name = "withdraw-watch",
         .help = "notes which sessions move, until it is cancelled",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_LIVE,
         .run = run_watch,
         .end = end_watch},
	{.name = "withdraw-settle",
         .help = "waits for the messages that are on their way",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_settle},
	{.name = "withdraw-ping",
         .help = "does nothing",
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_ping},
	{.name = "withdraw-sift",
         .help = "counts or removes matching messages",
         .arguments = arguments_of_sift,
         .flags = VMQ_COMMAND_INTERNAL | VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_DURABLE |
                  VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_sift},
	{.name = NULL},
};
