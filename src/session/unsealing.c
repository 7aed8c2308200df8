/* SPDX-License-Identifier: Apache-2.0 */
/* unsealing.c - takes the first segment of a queue back into memory, block by block */
#include "session/unsealing.h"

#include "base/container.h"
#include "journal/journal.h"
#include "run/worker.h"
#include "segment/block.h"
#include "segment/store.h"
#include "session/sealed.h"

#include <vibemq/log.h>

/*
 * A queue has at most two such portions in the journal that are not safe yet. The acknowledgements of other
 * clients wait behind them.
 */
#define PORTION_BYTES (UINT64_C(256) * 1024)

#define JOURNAL_PAUSE_MS 1
#define RETRY_MS         500

#define STEPS_PER_DELIVERY 8

typedef struct {
	VmqSegmentName name;
	uint32_t       offset;
} Place;

typedef struct {
	VmqAddr addr;
	Place   place;
} Read;

struct Unsealing {
	Session    *session;
	const Read *read;   /* that has not been answered; NULL: none */
	GBytes     *blocks; /* that were read ahead; NULL: none */
	Place       place;  /* of those */
	uint64_t    portion_bytes;
	uint64_t    portion_unit; /* with which the portion before has ended */
	bool        is_wanted;    /* a block, as no delivery is ahead */
	TurnTask    task;
	Timer       pause;
};

/* NULL: there is none. */
static const Segment *
get_first(const Session *session)
{
	const GList *list = sealed_list(session);

	return list != NULL ? list->data : NULL;
}

/* A limit or an operator may drop a segment while it is read. */
static bool
is_next(const Session *session, const Place *place)
{
	const Segment *first = get_first(session);

	return first != NULL && first->offset == place->offset &&
	       memcmp(&first->name, &place->name, sizeof(place->name)) == 0;
}

static void
go_on(Unsealing *unsealing)
{
	if (unsealing->read == NULL && unsealing->pause.place == 0)
		worker_at_turn_end(worker_here(), TURN_WORK, &unsealing->task);
}

static void
pause_for(Unsealing *unsealing, int64_t pause_ms)
{
	worker_set_timer(worker_here(), &unsealing->pause, vmq_now_ms() + pause_ms);
}

static void
on_pause(Timer *timer)
{
	go_on(container_of(timer, Unsealing, pause));
}

/* ---- failures ---- */

static void
give_up(Session *session, const char *fault, const char *why)
{
	const Segment *first = get_first(session);

	vmq_error("session",
	          "%u messages for client=%s are lost, as segment %s is %s%s%s. The queue goes on "
	          "behind them. Check the disk; a backup may have the messages",
	          first->n, session->owner.client_id, segment_name_print(&first->name).text, fault,
	          why != NULL ? ": " : "", why != NULL ? why : "");
	vmq_counter_add(core.counters.dropped_with_segment, (int64_t) sealed_drop_oldest(session));
}

static void
try_later(Unsealing *unsealing, const char *why)
{
	Session *session = unsealing->session;

	if (g_strcmp0(why, sealed_get_obstacle(session)) != 0)
		vmq_warn_limited(1000, "session",
		                 "%" G_GUINT64_FORMAT " messages for client=%s wait for segment %s: %s",
		                 sealed_count(session) + session->queue.n, session->owner.client_id,
		                 segment_name_print(&get_first(session)->name).text, why);
	sealed_set_obstacle(session, why);
	pause_for(unsealing, RETRY_MS);
}

/* ---- reading ---- */

static void
take_answer(Unsealing *unsealing, VmqSegmentResult result, GBytes *blocks, const char *why)
{
	switch (result) {
	case VMQ_SEGMENT_OK:
		unsealing->blocks = g_bytes_ref(blocks);
		sealed_set_obstacle(unsealing->session, NULL);
		break;
	case VMQ_SEGMENT_MISSING:
		give_up(unsealing->session, "missing", why);
		break;
	case VMQ_SEGMENT_DAMAGED:
		give_up(unsealing->session, "damaged", why);
		break;
	case VMQ_SEGMENT_LATER:
		try_later(unsealing, "a later version of vibemqd has written it. Upgrade this node");
		break;
	case VMQ_SEGMENT_FULL:
	case VMQ_SEGMENT_AWAY:
		try_later(unsealing, why != NULL ? why : "its disk does not answer");
	}
}

static void
on_read(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	g_autofree Read *read = data;
	Session         *session = journal_is_open() ? session_find_at(read->addr) : NULL;
	Unsealing       *unsealing = session != NULL ? session->rare->unsealing : NULL;

	if (unsealing == NULL || unsealing->read != read)
		return;
	unsealing->read = NULL;
	unsealing->place = read->place;
	if (is_next(session, &read->place))
		take_answer(unsealing, result, blocks, why);
	go_on(unsealing);
}

static void
read_next(Unsealing *unsealing, const Segment *first)
{
	g_clear_pointer(&unsealing->blocks, g_bytes_unref);
	if (segments_get_mode() == VMQ_SEGMENTS_PASS || !journal_is_open()) {
		pause_for(unsealing, RETRY_MS);
		return;
	}

	Read *read = g_new(Read, 1);

	*read = (Read){unsealing->session->addr, {first->name, first->offset}};
	unsealing->read = read;
	segment_read(&first->name, first->offset, on_read, read, g_free);
}

/* ---- one block ---- */

/* Appends the deliveries to the queue, and takes them from `rest`. */
static void
push_deliveries(Session *session, Block *block, Segment *rest)
{
	uint32_t group = keeper_get_group(session);
	Record   message, receiver;

	while (rest->n > 0 && block_next(block, &message, &receiver)) {
		worker_take_steps(worker_here(), STEPS_PER_DELIVERY);
		if (rest->n_skipped > 0) {
			rest->n_skipped--;
			continue;
		}

		Delivery delivery = sealed_make_delivery(rest, message, &receiver, group);
		size_t   bytes = delivery_bytes(&delivery);

		rest->n--;
		rest->bytes -= MIN(rest->bytes, bytes);
		if (rest->is_merged && group == 0 && !merge_fit_delivery(session, &delivery))
			continue;
		delivery.is_ahead = true;
		session_write_delivery(session, &delivery);
		queue_push(&session->queue, delivery);
	}
}

static void
skip_block(Unsealing *unsealing, size_t size)
{
	g_autoptr(GBytes) blocks = g_steal_pointer(&unsealing->blocks);

	unsealing->place.offset += (uint32_t) size;
	if (size < g_bytes_get_size(blocks))
		unsealing->blocks =
			g_bytes_new_from_bytes(blocks, size, g_bytes_get_size(blocks) - size);
}

static void
take_block(Unsealing *unsealing, Segment rest)
{
	Session *session = unsealing->session;
	Queue   *queue = &session->queue;
	uint32_t n_before = queue->n, n_ahead = queue_count_ahead(queue);
	uint64_t written = journal_bytes();
	VmqBytes bytes;
	Block    block;

	bytes.data = g_bytes_get_data(unsealing->blocks, &bytes.size);

	bool is_open = block_open(&block, &rest.name, rest.offset, bytes) == VMQ_SEGMENT_OK;

	if (is_open)
		push_deliveries(session, &block, &rest);
	queue_advance_last(queue, queue->n - n_before, n_ahead);
	if (access_get_epoch() != 0)
		session->rights.n_unchecked = queue->n;
	skip_block(unsealing, block.size);
	rest.offset = unsealing->place.offset;
	sealed_advance(session, &rest);
	if (rest.n > 0 && (!is_open || block.is_last || block.rest.size > 0))
		give_up(session, "malformed", NULL);
	block_clear(&block);
	unsealing->portion_bytes += journal_bytes() - written;
}

static bool
has_room_in_journal(Unsealing *unsealing)
{
	if (unsealing->portion_bytes < PORTION_BYTES)
		return true;
	if (!journal_is_safe(unsealing->portion_unit) ||
	    commit_unsafe_bytes() > core_limits()->max_journal_bytes)
		return false;
	unsealing->portion_bytes = 0;
	unsealing->portion_unit = unsealing->session->unit;
	return true;
}

/* Returns whether a block was taken. */
static bool
take_step(Unsealing *unsealing)
{
	Session       *session = unsealing->session;
	const Segment *first = get_first(session);

	keeper_sort(session);
	unsealing->is_wanted &= session->rare->keeper != NULL || queue_count_ahead(&session->queue) == 0;
	if (first == NULL) {
		unsealing_stop(session);
	} else if (unsealing->read != NULL || unsealing->pause.place != 0) {
		return false;
	} else if (unsealing->blocks == NULL || !is_next(session, &unsealing->place)) {
		read_next(unsealing, first);
	} else if (unsealing->is_wanted && worker_steps_left(worker_here()) == 0) {
		go_on(unsealing);
	} else if (unsealing->is_wanted && !has_room_in_journal(unsealing)) {
		pause_for(unsealing, journal_is_stalled() ? RETRY_MS : JOURNAL_PAUSE_MS);
	} else if (unsealing->is_wanted) {
		unsealing->is_wanted = false;
		take_block(unsealing, *first);
		return true;
	}
	return false;
}

/* Sending may close the connection, and so end the session. */
static void
on_task(TurnTask *task)
{
	Session *session = container_of(task, Unsealing, task)->session;
	VmqAddr  addr = session->addr;

	while (session != NULL && session->rare->unsealing != NULL &&
	       take_step(session->rare->unsealing)) {
		keeper_give(session);
		session_pump(session);
		session = session_find_at(addr);
	}
}

void
unsealing_ask(Session *session)
{
	Unsealing *unsealing = session->rare->unsealing;

	if (unsealing == NULL) {
		unsealing = session_change_rare(session)->unsealing = g_new(Unsealing, 1);
		*unsealing = (Unsealing){session, .task.run = on_task, .pause.func = on_pause};
	}
	unsealing->is_wanted = true;
	go_on(unsealing);
}

void
unsealing_stop(Session *session)
{
	Unsealing *unsealing = session->rare->unsealing;

	if (unsealing == NULL)
		return;
	worker_cancel(worker_here(), &unsealing->task);
	worker_stop_timer(worker_here(), &unsealing->pause);
	g_clear_pointer(&unsealing->blocks, g_bytes_unref);
	g_clear_pointer(&session_change_rare(session)->unsealing, g_free);
	if (session->queue.has_segments)
		sealed_set_obstacle(session, NULL);
}
