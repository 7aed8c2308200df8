/* SPDX-License-Identifier: Apache-2.0 */
/* closing.c - chooses the queues whose publishers are refused for lack of memory */
#include "session/limits/closing.h"

#include "core/flow/throttle.h"
#include "core/memory/closed.h"
#include "core/memory/memory.h"
#include "core/memory/reserve.h"
#include "queue/totals.h"
#include "run/worker.h"
#include "session/limits/drops.h"
#include "session/outcomes/pace.h"

/* How often a worker with closed queues checks whether there is room again. */
#define CHECK_MS 200

/* It visits all queues at every so many checks, and less often if it has many. */
#define REVIEW_CHECKS      5
#define SESSIONS_PER_CHECK 5000

/* The second stage begins so many percent of the limit beyond the first. */
#define LATER_PERCENT 5

/* A queue on disk with this part of all queued messages is never closed. */
#define BACKLOG_DIVISOR 64

/* A shorter queue is weakly closed only from RESERVE_OVER on. */
#define BURDEN_BYTES (UINT64_C(128) << 10)

/* On each worker: up to so many sessions with one form of subscriptions are no fleet, and so many stay open in all. */
#define MOST_ALIKE  16
#define MOST_SPARED 64

/* See closing.h. */
typedef enum { STAGE_NONE, STAGE_FIRST, STAGE_SECOND } Stage;

static _Thread_local struct {
	Timer       timer;
	bool        is_checking;
	Stage       stage; /* the highest since GROWTH_QUEUED has stopped */
	unsigned    n_weak;
	uint64_t    n_until_review; /* checks */
	GHashTable *forms;          /* during a stage: find_form() -> sessions at its beginning */
	GHashTable *spared; /* likewise: a set of sessions that stay open, and may have ended */
} here;

/* A queue on disk also has messages in memory that it has read ahead, and cannot write again. */
static bool
can_close(const Session *session)
{
	const Queue *queue = &session->queue;

	return session->kind == SESSION_CLIENT && session->expiry_s > 0 &&
	       (queue_has_segments(queue)
	                ? queue_size(queue).n < queue_get_totals().n / BACKLOG_DIVISOR
	                : queue_size(queue).bytes < QUEUE_SEAL_LEAST_BYTES);
}

bool
closing_is_short(const Session *session)
{
	return queue_size_in_memory(&session->queue).bytes < QUEUE_SEAL_LEAST_BYTES &&
	       can_close(session);
}

/* A shared subscription has a queue of its own, and QoS 0 is never refused. */
static GStrv
list_filters(const Session *session)
{
	g_autoptr(GStrvBuilder) filters = g_strv_builder_new();

	for (GTreeNode *node = session->filters != NULL ? g_tree_node_first(session->filters)
	                                                : NULL;
	     node != NULL; node = g_tree_node_next(node)) {
		SubscribeRequest one = session_read_filter(node);

		if (one.qos > 0 && !g_str_has_prefix(one.filter, "$share/"))
			g_strv_builder_add(filters, one.filter);
	}
	return g_strv_builder_end(filters);
}

static void
set_closure(Session *session, Closure next)
{
	Closure former = session->closure;

	g_assert(next == CLOSURE_NONE ? former != CLOSURE_NONE : former < next);
	session->closure = next;
	here.n_weak += (next == CLOSURE_WEAK) - (former == CLOSURE_WEAK);
	closed_set(session->addr, next);
	if (closed_is_watched() && (next == CLOSURE_STRICT || former == CLOSURE_STRICT))
		closed_tell(list_filters(session), next == CLOSURE_STRICT ? 1 : -1);
}

/* ---- sessions that are not part of a fleet ---- */

/* The same for `cmd/7/#` and `cmd/8/#`, but not for `alarms/#`: only the levels and wildcards count. */
static void *
find_form(const Session *session)
{
	g_auto(GStrv) filters = list_filters(session);
	unsigned sum = 0;

	for (char **filter = filters; *filter != NULL; filter++) {
		unsigned form = 1;

		for (const char *c = *filter; *c != '\0'; c++)
			if (*c == '/' || *c == '+' || *c == '#')
				form = form * 33 + (unsigned) *c;
		sum += form;
	}
	return GUINT_TO_POINTER(sum);
}

static unsigned
count_alike(const void *form)
{
	return GPOINTER_TO_UINT(g_hash_table_lookup(here.forms, form));
}

static void
set_stage(Stage next)
{
	Session *session;

	g_assert(next == STAGE_NONE || next > here.stage);
	here.stage = next;
	g_clear_pointer(&here.forms, g_hash_table_unref);
	g_clear_pointer(&here.spared, g_hash_table_unref);
	if (next == STAGE_NONE)
		return;
	here.forms = g_hash_table_new(NULL, NULL);
	here.spared = g_hash_table_new(NULL, NULL);
	for (uint64_t i = 0; (session = sessions_next(&i)) != NULL;) {
		void *form = can_close(session) ? find_form(session) : NULL;

		g_hash_table_insert(here.forms, form, GUINT_TO_POINTER(count_alike(form) + 1));
	}
}

static bool
spare(Session *session)
{
	return g_hash_table_contains(here.spared, session) ||
	       (g_hash_table_size(here.spared) < MOST_SPARED &&
	        count_alike(find_form(session)) <= MOST_ALIKE &&
	        g_hash_table_add(here.spared, session));
}

/* ---- opening ---- */

void
closing_open(Session *session)
{
	if (G_UNLIKELY(session->closure != CLOSURE_NONE))
		set_closure(session, CLOSURE_NONE);
}

static void
open_all(Closure closure)
{
	Session *session;

	for (uint64_t i = 0; (session = sessions_next_any(&i)) != NULL;)
		if (session->closure == closure)
			closing_open(session);
}

/* Nothing else drops the expired messages of a queue that gets no more. */
static void
review_all(void)
{
	Session *session;

	here.n_until_review = REVIEW_CHECKS + sessions_count() / SESSIONS_PER_CHECK;
	for (uint64_t i = 0; (session = sessions_next(&i)) != NULL;) {
		if (session->outlet != NULL &&
		    (!memory_is_exhausted() || queue_is_empty(&session->queue)))
			closing_open(session);
		if (queue_may_have_expired(&session->queue) && session->move == NULL &&
		    session->note == NULL && closing_is_short(session) && !outcomes_must_wait())
			queue_drop_expired(&session->queue);
	}
}

static void
on_check(Timer *timer)
{
	if (here.n_weak > 0 && reserve_level < RESERVE_FULL)
		open_all(CLOSURE_WEAK);
	if (here.stage != STAGE_NONE && !memory_stops_growth(GROWTH_QUEUED)) {
		set_stage(STAGE_NONE);
		open_all(CLOSURE_STRICT);
	}
	if (here.stage != STAGE_NONE && here.n_until_review-- == 0)
		review_all();
	here.is_checking = here.n_weak > 0 || here.stage != STAGE_NONE;
	if (here.is_checking)
		worker_set_timer(worker_here(), timer, vmq_now_ms() + CHECK_MS);
}

static void
begin_checking(void)
{
	if (here.is_checking)
		return;
	here.is_checking = true;
	here.timer.func = on_check;
	worker_set_timer(worker_here(), &here.timer, vmq_now_ms() + CHECK_MS);
}

void
closing_stop_worker(void)
{
	worker_stop_timer(worker_here(), &here.timer);
	here.is_checking = false;
	set_stage(STAGE_NONE);
}

/* ---- closing ---- */

static void
close_if_short(Session *session, Stage stage)
{
	bool is_empty = queue_is_empty(&session->queue);
	bool is_due = session->outlet == NULL ? !is_empty || stage == STAGE_SECOND
	                                      : !is_empty && memory_is_exhausted();

	if (is_due && session->closure != CLOSURE_STRICT && session->move == NULL &&
	    can_close(session) && !spare(session))
		set_closure(session, CLOSURE_STRICT);
}

/* Without a disk: whether its publishers had better be refused, because no other node could take more of it over. */
static bool
is_burden(const Session *session)
{
	return reserve_level >= RESERVE_FULL && reserve_closes_queues() &&
	       session->outlet == NULL && session->move == NULL && !drops_take_oldest(session) &&
	       (queue_size_in_memory(&session->queue).bytes >= BURDEN_BYTES ||
	        reserve_level == RESERVE_OVER);
}

void
closing_note_push(Session *session)
{
	if (session->closure == CLOSURE_NONE && is_burden(session)) {
		set_closure(session, CLOSURE_WEAK);
		begin_checking();
	}
	if (!growth_is_stopped(GROWTH_QUEUED))
		return;

	Stage stage = growth_get_excess() >= LATER_PERCENT || reserve_level == RESERVE_OVER
	                      ? STAGE_SECOND
	                      : STAGE_FIRST;

	if (stage > here.stage && memory_stops_growth(GROWTH_QUEUED)) {
		Session *other;

		set_stage(stage);
		begin_checking();
		for (uint64_t i = 0; (other = sessions_next(&i)) != NULL;)
			close_if_short(other, stage);
	} else if (stage == STAGE_SECOND && here.stage == stage) {
		close_if_short(session, stage);
	}
}

/*
 * Nobody could send a will, a receipt or a plugin's message again, and a node that is not told of closed queues has
 * acknowledged its message already. Up to this level there is room for them.
 */
bool
closing_drops(const Session *session, const VmqMsg *msg)
{
	return session->closure == CLOSURE_STRICT && memory_is_overdrawn() &&
	       (msg->qos == 0 || msg_origin(msg) != NULL || msg->is_will ||
	        vmq_addr_is_none(msg->publisher) || throttle_is_of_outcomes(msg->publisher));
}
