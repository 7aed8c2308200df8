/* SPDX-License-Identifier: Apache-2.0 */
/* unsealing.c - takes the first segment of a queue back into memory, block by block */
#include "queue/unsealing.h"

#include "base/container.h"
#include "core/memory/reserve.h"
#include "core/watch/losses.h"
#include "journal/journal.h"
#include "queue/cache.h"
#include "queue/records.h"
#include "queue/sealed.h"
#include "queue/sharing.h"
#include "queue/sorted.h"
#include "run/worker.h"
#include "segment/block.h"
#include "segment/store.h"

#include <vibemq/log.h>

/*
 * A queue has at most two such portions in the journal that are not safe yet. The acknowledgements of other
 * clients wait behind them.
 */
#define PORTION_BYTES (UINT64_C(256) * 1024)

#define JOURNAL_PAUSE_MS 1
#define MEMORY_PAUSE_MS  100
#define RETRY_MS         500

#define STEPS_PER_DELIVERY 8

typedef struct {
	VmqSegmentName name;
	uint32_t       offset;
} Position;

typedef struct {
	const QueueOps *ops;
	VmqAddr         addr;
	Position        position;
} Read;

typedef struct Unsealing {
	QueueState *state;
	const Read *read;        /* that has not been answered; NULL: none */
	GBytes     *blocks;      /* that were read ahead; NULL: none */
	Position    position;    /* of those */
	uint64_t    taken_bytes; /* since its client has connected */
	uint64_t    portion_bytes;
	uint64_t    portion_unit; /* with which the portion before has ended */
	bool        is_wanted;    /* the next block */
	unsigned    n_buffers;    /* its part of all */
	TurnTask    task;
	Timer       pause;
} Unsealing;

/* A limit or an operator may drop a segment while it is read. */
static bool
is_next(const QueueState *state, const Position *position)
{
	const Segment *first = sealed_get_first(state);

	return first != NULL && first->offset == position->offset &&
	       memcmp(&first->name, &position->name, sizeof(position->name)) == 0;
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

/* ---- memory ---- */

/* Reads that are under way, and their blocks, on all workers. A large message counts for several. */
static _Atomic unsigned n_buffers;

static void
count_buffers(Unsealing *unsealing, unsigned n)
{
	if (n != unsealing->n_buffers)
		n_buffers += n - unsealing->n_buffers;
	unsealing->n_buffers = n;
}

static void
drop_buffer(Unsealing *unsealing)
{
	g_clear_pointer(&unsealing->blocks, g_bytes_unref);
	count_buffers(unsealing, 0);
}

/* Reading ahead gets only half of the buffers, as a client that hangs keeps its own. */
static bool
may_have_buffer(const Unsealing *unsealing)
{
	uint64_t half = cache_get_threshold() / 2 / VMQ_SEGMENT_READ_BYTES + 1;

	return n_buffers - unsealing->n_buffers < (unsealing->is_wanted ? 2 * half : half);
}

/* ---- failures ---- */

static void
give_up(QueueState *state, const char *fault, const char *why)
{
	const Segment *first = sealed_get_first(state);

	vmq_error("session",
	          "%u messages for client=%s are lost, as segment %s is %s%s%s. The queue goes on "
	          "behind them. Check the disk; a backup may have the messages",
	          first->n, state_get_owner(state).name, segment_name_print(&first->name).text,
	          fault, why != NULL ? ": " : "", why != NULL ? why : "");
	sealed_drop_unreadable(state,
	                       (DropReason){LOSS_OF_SEGMENT, core.counters.dropped_with_segment});
}

static void
try_later(Unsealing *unsealing, const char *why)
{
	QueueState *state = unsealing->state;

	if (sealed_set_obstacle(state, why))
		vmq_warn_limited(1000, "session",
		                 "%" G_GUINT64_FORMAT
		                 " messages for client=%s wait for segment %s: %s",
		                 state->sealed->n + state->resident.n, state_get_owner(state).name,
		                 segment_name_print(&sealed_get_first(state)->name).text, why);
	pause_for(unsealing, RETRY_MS);
}

/* ---- reading ---- */

static void
take_answer(Unsealing *unsealing, VmqSegmentResult result, GBytes *blocks, const char *why)
{
	switch (result) {
	case VMQ_SEGMENT_OK:
		unsealing->blocks = g_bytes_ref(blocks);
		sealed_set_obstacle(unsealing->state, NULL);
		break;
	case VMQ_SEGMENT_MISSING:
		give_up(unsealing->state, "missing", why);
		break;
	case VMQ_SEGMENT_DAMAGED:
		give_up(unsealing->state, "damaged", why);
		break;
	case VMQ_SEGMENT_LATER:
		try_later(unsealing,
		          "a later version of vibemqd has written it. Upgrade this node");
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
	QueueState      *state = journal_is_open() ? state_find(read->ops, read->addr) : NULL;
	Unsealing       *unsealing = state != NULL ? state->unsealing : NULL;

	if (unsealing == NULL || unsealing->read != read)
		return;
	unsealing->read = NULL;
	unsealing->position = read->position;
	if (is_next(state, &read->position))
		take_answer(unsealing, result, blocks, why);
	if (unsealing->blocks == NULL)
		count_buffers(unsealing, 0);
	go_on(unsealing);
	if (result != VMQ_SEGMENT_OK)
		state->finish_change(state->queue);
}

static void
read_next(Unsealing *unsealing, const Segment *first)
{
	drop_buffer(unsealing);
	if (!journal_is_open() || (segments_get_mode() == VMQ_SEGMENTS_PASS &&
	                           !state_get_owner(unsealing->state).never_moves)) {
		pause_for(unsealing, RETRY_MS);
		return;
	}

	Read *read = g_new(Read, 1);

	*read = (Read){unsealing->state->queue->ops,
	               state_get_owner(unsealing->state).addr,
	               {first->name, first->offset}};
	unsealing->read = read;
	count_buffers(unsealing,
	              (unsigned) MAX(first->bytes / first->n / VMQ_SEGMENT_READ_BYTES, 1));
	segment_read(&first->name, first->offset, on_read, read, g_free);
}

/* ---- one block ---- */

/* Appends deliveries to the queue, and takes them from `rest`. Returns false if the block has more for later. */
static bool
push_deliveries(Unsealing *unsealing, Block *block, Segment *rest)
{
	QueueState *state = unsealing->state;
	uint64_t    enough = unsealing->taken_bytes + unsealing->taken_bytes / SLOW_START_PART +
	                  SLOW_START_BYTES;
	uint32_t group = state_get_owner(state).group;
	bool     shares = state->queue->ops->share != NULL &&
	              (rest->is_broadcast || sharing_count_holders(&rest->name) > 1);
	Record message, receiver;

	for (uint32_t i = 0; rest->n > 0 && block_next(block, &message, &receiver); i++) {
		worker_take_steps(worker_here(), STEPS_PER_DELIVERY);
		if (rest->n_skipped > 0) {
			rest->n_skipped--;
			continue;
		}
		if (reserve_slows_start && unsealing->taken_bytes >= enough) {
			rest->n_skipped = i;
			return false;
		}

		Delivery delivery = sealed_make_delivery(rest, message, &receiver, group);
		size_t   bytes = delivery_bytes(&delivery);

		unsealing->taken_bytes += bytes;
		rest->n--;
		rest->bytes -= MIN(rest->bytes, bytes);
		if (rest->is_merged && group == 0 &&
		    !state->queue->ops->fit(state->queue, &delivery))
			continue;
		if (shares && bytes >= SLOW_START_BYTES) /* that bounds the smaller ones */
			state->queue->ops->share(state->queue, &delivery);
		if (state->is_sorted)
			sorted_note_read(state, &delivery);
		delivery.is_ahead = true;
		delivery_write(state->queue, &delivery);
		resident_push(&state->resident, PART_AHEAD, &delivery);
	}
	return true;
}

static void
skip_block(Unsealing *unsealing, size_t size)
{
	g_autoptr(GBytes) blocks = g_steal_pointer(&unsealing->blocks);

	unsealing->position.offset += (uint32_t) size;
	if (size < g_bytes_get_size(blocks))
		unsealing->blocks =
			g_bytes_new_from_bytes(blocks, size, g_bytes_get_size(blocks) - size);
}

static void
take_block(Unsealing *unsealing, Segment rest)
{
	QueueState *state = unsealing->state;
	uint64_t    written = journal_bytes();
	VmqBytes    bytes;
	Block       block;

	bytes.data = g_bytes_get_data(unsealing->blocks, &bytes.size);

	bool is_open = block_open(&block, &rest.name, rest.offset, bytes) == VMQ_SEGMENT_OK;
	bool is_done = !is_open || push_deliveries(unsealing, &block, &rest);

	state->resident.n_unchecked = state->resident.n;
	if (is_done)
		skip_block(unsealing, block.size);
	rest.offset = unsealing->position.offset;
	sealed_advance(state, &rest);
	if (is_done && rest.n > 0 && (!is_open || block.is_last || block.rest.size > 0))
		give_up(state, "malformed", NULL);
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
	unsealing->portion_unit = *state_get_owner(unsealing->state).unit;
	return true;
}

static void
on_task(TurnTask *task)
{
	Unsealing     *unsealing = container_of(task, Unsealing, task);
	QueueState    *state = unsealing->state;
	const Segment *first = sealed_get_first(state);

	g_assert(first != NULL && unsealing->read == NULL);
	if (!(unsealing->is_wanted && unsealing->n_buffers > 0) && !may_have_buffer(unsealing)) {
		drop_buffer(unsealing);
		if (unsealing->is_wanted)
			pause_for(unsealing, g_random_int_range(1, MEMORY_PAUSE_MS));
	} else if (unsealing->blocks == NULL || !is_next(state, &unsealing->position)) {
		read_next(unsealing, first);
	} else if (unsealing->is_wanted && !has_room_in_journal(unsealing)) {
		pause_for(unsealing, journal_is_stalled() ? RETRY_MS : JOURNAL_PAUSE_MS);
	} else if (unsealing->is_wanted) {
		unsealing->is_wanted = false;
		take_block(unsealing, *first);
		go_on(unsealing); /* to read ahead */
		state->finish_change(state->queue);
	}
}

void
unsealing_ask(QueueState *state)
{
	Unsealing *unsealing = state->unsealing;

	if (unsealing == NULL) {
		unsealing = state->unsealing = g_new(Unsealing, 1);
		*unsealing = (Unsealing){state, .task.run = on_task, .pause.func = on_pause};
	}
	unsealing->is_wanted = true;
	go_on(unsealing);
}

void
unsealing_stop(QueueState *state)
{
	Unsealing *unsealing = state->unsealing;

	if (unsealing == NULL)
		return;
	worker_cancel(worker_here(), &unsealing->task);
	worker_stop_timer(worker_here(), &unsealing->pause);
	drop_buffer(unsealing);
	g_clear_pointer(&state->unsealing, g_free);
	if (state->sealed != NULL)
		sealed_set_obstacle(state, NULL);
}
