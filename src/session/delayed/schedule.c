/* SPDX-License-Identifier: Apache-2.0 */
/* schedule.c - the delayed messages of one worker, ordered by their due time */
#include "session/delayed/schedule.h"

#include "journal/steady.h"
#include "session/delayed/quota.h"
#include "session/errand.h"

#include <vibemq/log.h>

/* The most messages that one call indexes for a queue: a few milliseconds. */
#define INDEX_AT_ONCE 2000

/* A smaller difference between two readings of the clocks may come from a thread that stood still. */
#define LEAST_STEP_MS 1000

typedef struct {
	Session   *session;
	GSequence *messages; /* of Scheduled, for the first places of the queue */
} Index;

/* These are NULL while this worker has no session for delayed messages. */
static _Thread_local GSList *indexes;
static _Thread_local GTree  *by_id;  /* DelayedId -> Scheduled */
static _Thread_local GTree  *by_due; /* each Scheduled is its own key */

static _Thread_local int64_t skew_ms; /* the steady_skew_ms() for which Scheduled.due_ms holds */

static int
compare_ids(gconstpointer a, gconstpointer b)
{
	const DelayedId *one = a, *other = b;
	int64_t          difference = one->due_ms != other->due_ms ? one->due_ms - other->due_ms
	                                                           : one->serial - other->serial;

	return (difference > 0) - (difference < 0);
}

static int
compare_due(gconstpointer a, gconstpointer b)
{
	const Scheduled *one = a, *other = b;

	if (one->due_ms != other->due_ms)
		return one->due_ms > other->due_ms ? 1 : -1;
	return compare_ids(&one->id, &other->id);
}

/* The random start keeps the identifiers of different workers and processes apart. */
DelayedId
schedule_make_id(int64_t due_ms)
{
	static _Thread_local int64_t serial;

	if (serial == 0)
		serial = (int64_t) g_random_int() << 15 ^ g_random_int();
	return (DelayedId){due_ms, ++serial & DELAYED_ID_MAX};
}

/* ---- one queue ---- */

static void
free_message(void *data)
{
	Scheduled *message = data;
	Delayed    delayed;

	delayed_unpack(message->stored, &delayed);
	delayed_quota_count(&delayed, msg_bytes(message->stored), message->session->rare->was_moved,
	                    -1);
	g_tree_remove(by_id, &message->id);
	g_tree_remove(by_due, message);
	vmq_msg_unref(message->stored);
	g_free(message);
}

/* Returns false if the schedule has this message already. */
static bool
append(Index *index, VmqMsg *stored)
{
	Delayed delayed;

	if (!delayed_unpack(stored, &delayed)) {
		delayed.id = schedule_make_id(DELAYED_ID_MAX);
		vmq_warn_limited(60000, "delayed",
		                 "a delayed message with topic=%.*s has a damaged label, so it is "
		                 "never published; remove it with \"vibemqctl delayed cancel\"",
		                 (int) stored->topic_size, (const char *) msg_topic(stored).data);
	}
	if (g_tree_lookup(by_id, &delayed.id) != NULL)
		return false;

	Scheduled *message = g_new(Scheduled, 1);

	*message = (Scheduled){delayed.id,     delayed.id.due_ms,
	                       false,          vmq_msg_ref(stored),
	                       index->session, g_sequence_append(index->messages, message)};
	g_tree_insert(by_id, &message->id, message);
	g_tree_insert(by_due, message, message);
	delayed_quota_count(&delayed, msg_bytes(stored), index->session->rare->was_moved, 1);
	return true;
}

static void
clear(Index *index)
{
	g_sequence_remove_range(g_sequence_get_begin_iter(index->messages),
	                        g_sequence_get_end_iter(index->messages));
}

/* Whether the queue has only grown at its end. Any other change moves the last indexed message. */
static bool
is_valid(const Index *index)
{
	int n = g_sequence_get_length(index->messages);

	if (n == 0)
		return true;

	const Delivery  *queued = queue_peek(&index->session->queue, (uint64_t) n - 1);
	const Scheduled *last = g_sequence_get(g_sequence_get_iter_at_pos(index->messages, n - 1));

	return queued != NULL && queued->msg == last->stored;
}

/* Only old stored data has segments of these queues (docs/internals/stored-formats.md). */
static bool
is_usable(const Session *session)
{
	return !errand_moves(session) && !queue_has_segments(&session->queue);
}

static ScheduleState
update(Index *index)
{
	Queue *queue = &index->session->queue;

	if (!is_usable(index->session)) {
		clear(index);
		return SCHEDULE_INCOMPLETE;
	}
	if (!is_valid(index))
		clear(index);
	for (unsigned i = 0; i < INDEX_AT_ONCE; i++) {
		uint64_t        place = (uint64_t) g_sequence_get_length(index->messages);
		const Delivery *next = queue_peek(queue, place);

		if (next == NULL)
			return SCHEDULE_COMPLETE;
		if (!append(index, next->msg)) {
			Delivery second = queue_remove(queue, place);

			delivery_clear(&second);
		}
	}
	return SCHEDULE_LOADING;
}

/* ---- all queues ---- */

void
schedule_add_session(Session *session)
{
	Index *index = g_new(Index, 1);

	*index = (Index){session, g_sequence_new(free_message)};
	if (indexes == NULL) {
		by_id = g_tree_new(compare_ids);
		by_due = g_tree_new(compare_due);
	}
	indexes = g_slist_append(indexes, index);
}

void
schedule_remove_session(const Session *session)
{
	GSList *link = indexes;

	while (((Index *) link->data)->session != session)
		link = link->next;
	g_sequence_free(((Index *) link->data)->messages);
	g_free(link->data);
	indexes = g_slist_delete_link(indexes, link);
	if (indexes != NULL)
		return;
	g_clear_pointer(&by_id, g_tree_unref);
	g_clear_pointer(&by_due, g_tree_unref);
}

Session *
schedule_find_session(void)
{
	for (const GSList *link = indexes; link != NULL; link = link->next) {
		Session *session = ((Index *) link->data)->session;

		if (is_usable(session) && !session->rare->was_moved)
			return session;
	}
	return NULL;
}

static void
follow_clock(void)
{
	int64_t step_ms = steady_skew_ms() - skew_ms;

	if (ABS(step_ms) < LEAST_STEP_MS)
		return;
	skew_ms += step_ms;
	for (Scheduled *at = schedule_find((DelayedId){0}); at != NULL;
	     at = schedule_find(schedule_id_after(at->id))) {
		if (!at->is_relative)
			continue;
		g_tree_remove(by_due, at);
		at->due_ms += step_ms;
		g_tree_insert(by_due, at, at);
	}
}

ScheduleState
schedule_update(void)
{
	ScheduleState worst = SCHEDULE_COMPLETE;

	follow_clock();
	for (const GSList *link = indexes; link != NULL && worst != SCHEDULE_LOADING;
	     link = link->next) {
		ScheduleState state = update(link->data);

		worst = MAX(worst, state);
	}
	return worst;
}

Scheduled *
schedule_find(DelayedId from)
{
	GTreeNode *node = by_id != NULL ? g_tree_lower_bound(by_id, &from) : NULL;

	return node != NULL ? g_tree_node_value(node) : NULL;
}

Scheduled *
schedule_next_due(const Scheduled *previous)
{
	if (by_due == NULL)
		return NULL;

	GTreeNode *node =
		previous != NULL ? g_tree_upper_bound(by_due, previous) : g_tree_node_first(by_due);

	return node != NULL ? g_tree_node_value(node) : NULL;
}

static int
compare_places(gconstpointer a, gconstpointer b)
{
	const Scheduled *one = *(Scheduled *const *) a, *other = *(Scheduled *const *) b;

	if (one->session != other->session)
		return strcmp(one->session->id, other->session->id);
	return g_sequence_iter_compare(one->place, other->place);
}

/* A queue is a gap buffer, so removals in the order of their places need only one pass. */
void
schedule_remove(GPtrArray *messages)
{
	g_ptr_array_sort(messages, compare_places);
	for (guint i = 0; i < messages->len; i++) {
		const Scheduled *message = messages->pdata[i];
		Delivery         removed =
			queue_remove(&message->session->queue,
		                     (uint64_t) g_sequence_iter_get_position(message->place));

		g_assert(removed.msg == message->stored);
		delivery_clear(&removed);
		g_sequence_remove(message->place);
	}
}
