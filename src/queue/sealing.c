/* SPDX-License-Identifier: Apache-2.0 */
/* sealing.c - turns the deliveries behind the segments of a queue into one more segment */
#include "queue/sealing.h"

#include "base/container.h"
#include "core/durable.h"
#include "journal/steady.h"
#include "queue/records.h"
#include "queue/sealed.h"
#include "run/worker.h"
#include "segment/block.h"
#include "segment/store.h"

#include <vibemq/log.h>

#define MEBIBYTE (UINT64_C(1) << 20)

/* A queue is sealed at this size. One that is being sent may have a burst, which memory serves faster. */
#define USUAL_BYTES (2 * MEBIBYTE)
#define BURST_BYTES (8 * MEBIBYTE)

#define SEGMENT_BYTES (4 * MEBIBYTE) /* the last delivery may exceed them */

/* Long queues share so much memory, or this part of its limit. If there are many, each is sealed earlier. */
#define SHARED_BYTES   (32 * MEBIBYTE)
#define SHARED_DIVISOR 16

/*
 * A large message that others wait for, too, would be copied for each. So they count only from twice that memory on.
 * If more than a few queues share them, they stay until memory is needed.
 */
#define FEW_QUEUES  8
#define LARGE_BYTES ((size_t) 64 * 1024)

/* What a delivery takes in the queue and in the copies of the journal, without its message. */
#define DELIVERY_BYTES 128

/* The seals of one worker that are in progress. */
#define MAX_SEALS         16
#define MAX_SEALING_BYTES (8 * MEBIBYTE)

#define FIRST_PAUSE_MS   250
#define LONGEST_PAUSE_MS 16000

typedef enum {
	SEALING_GROWS,
	SEALING_WAITS, /* for other seals of this worker */
	SEALING_WRITES,
	SEALING_PAUSES, /* after a failure */
} SealingPhase;

/* Another thread reads it, and it may outlast its queue. */
typedef struct {
	const QueueOps *ops;
	VmqAddr         addr;
	Segment         segment;
	GArray         *deliveries;
	char           *group; /* NULL: the queue is a client's */
	GBytes         *file;
} Seal;

/* It exists from the time when the queue is long until it is empty. */
typedef struct Sealing {
	QueueState  *state;
	bool         is_of_group, is_consumed; /* from QueueOwner */
	SealingPhase phase;
	GList        link;       /* SEALING_WAITS */
	const Seal  *seal;       /* SEALING_WRITES */
	uint64_t     weighed_at; /* Resident.bytes when the queue was found too light */
	int64_t      pause_ms;   /* 0: the last seal has not failed */
	Timer        pause;
} Sealing;

static _Atomic uint32_t n_long_queues;

static _Thread_local struct {
	GQueue   waiting;
	unsigned n;
	uint64_t bytes;
} seals;

static void
set_phase(Sealing *sealing, SealingPhase next)
{
	g_assert(next == SEALING_GROWS || next == sealing->phase + 1);
	sealing->phase = next;
}

bool
sealing_is_possible(const QueueOwner *owner)
{
	return journal_is_open() && owner->may_seal && !owner->has_left &&
	       segments_get_mode() == VMQ_SEGMENTS_SEAL;
}

bool
sealing_is_running(const QueueState *state)
{
	const Sealing *sealing = state->sealing;

	return sealing != NULL &&
	       (sealing->phase == SEALING_WAITS || sealing->phase == SEALING_WRITES);
}

/* A member must be able to give the messages of its groups back at once. */
static bool
is_sealable(void *sealing, Delivery *delivery)
{
	return !delivery->is_ahead && !delivery->is_undecided &&
	       (!delivery->is_shared || ((const Sealing *) sealing)->is_of_group);
}

/* ---- when ---- */

/* The memory that a seal would free, with this queue's share of what others wait for, too. */
static uint64_t
weigh(Sealing *sealing, uint64_t enough, bool counts_large)
{
	uint64_t weight = 0;

	for (uint32_t i = 0; i < sealing->state->resident.n && weight < enough; i++) {
		Delivery *delivery = resident_at(&sealing->state->resident, i);
		size_t    bytes = delivery_bytes(delivery);
		unsigned  refs = (unsigned) g_atomic_int_get(&delivery->msg->refs);

		if (is_sealable(sealing, delivery) &&
		    (counts_large || refs == 1 || bytes < LARGE_BYTES))
			weight += DELIVERY_BYTES + bytes / refs;
	}
	return weight;
}

static bool
is_due(Sealing *sealing)
{
	uint64_t bytes = sealing->state->resident.bytes;
	uint64_t limit = core_limits()->memory_limit;
	uint64_t shared = limit != 0 ? MIN(SHARED_BYTES, limit / SHARED_DIVISOR) : SHARED_BYTES;
	uint64_t share = shared / atomic_load_explicit(&n_long_queues, memory_order_relaxed);
	bool     is_burst = sealing->is_consumed && sealing->state->sealed == NULL;
	uint64_t most = is_burst ? BURST_BYTES : USUAL_BYTES;
	uint64_t enough = CLAMP(share, QUEUE_SEAL_LEAST_BYTES, most);

	sealing->weighed_at = MIN(sealing->weighed_at, bytes);
	if (bytes < enough || bytes < sealing->weighed_at + sealing->weighed_at / 8)
		return false;
	sealing->weighed_at = bytes;
	if (bytes >= 2 * shared && weigh(sealing, UINT64_MAX, true) >= bytes / FEW_QUEUES)
		return true;
	return weigh(sealing, enough, false) >= enough;
}

/* ---- the file ---- */

static void
seal_free(void *data)
{
	Seal *seal = data;

	for (guint i = 0; i < seal->deliveries->len; i++)
		delivery_clear(&g_array_index(seal->deliveries, Delivery, i));
	g_array_unref(seal->deliveries);
	g_clear_pointer(&seal->file, g_bytes_unref);
	g_free(seal->group);
	g_free(seal);
}

static void
seal_add(Seal *seal, const Delivery *delivery)
{
	Segment *segment = &seal->segment;
	VmqMsg  *msg = delivery->msg;
	Delivery copy = delivery_copy(delivery);
	int64_t  named_ms = (int64_t) (msg->name >> 16);

	if (named_ms != 0)
		segment->oldest_ms = MIN(segment->oldest_ms, named_ms);
	if (msg->expires_ms == 0) {
		segment->expires_ms = 0;
	} else if (segment->n == 0 || segment->expires_ms != 0) {
		int64_t wall_ms = msg->expires_ms + steady_ahead_ms() - segment->shift_ms;

		segment->expires_ms = MAX(segment->expires_ms, wall_ms);
	}
	segment->has_qos0 |= delivery->qos == 0;
	segment->n++;
	segment->bytes += delivery_bytes(delivery);
	g_array_append_val(seal->deliveries, copy);
}

static Seal *
seal_new(Sealing *sealing, const QueueOwner *owner)
{
	const Resident *resident = &sealing->state->resident;
	Seal           *seal = g_new(Seal, 1);
	int64_t         skew_ms = steady_skew_ms();

	*seal = (Seal){.ops = sealing->state->queue->ops,
	               .addr = owner->addr,
	               .segment = {.name = segment_name_new(),
	                           .oldest_ms = steady_now_ms() + skew_ms,
	                           .shift_ms = -skew_ms,
	                           .is_private = true},
	               .deliveries = g_array_new(FALSE, FALSE, sizeof(Delivery)),
	               .group = owner->group != 0 ? g_strdup(owner->name) : NULL};
	for (uint32_t i = 0; i < resident->n && seal->segment.bytes < SEGMENT_BYTES; i++)
		if (is_sealable(sealing, resident_at(resident, i)))
			seal_add(seal, resident_at(resident, i));
	return seal;
}

/* Not on a worker. */
static void
pack(void *data)
{
	Seal        *seal = data;
	BlockWriter *writer = block_writer_new(&seal->segment.name);
	Buf          ids = {0};

	for (guint i = 0; i < seal->deliveries->len; i++) {
		const Delivery *delivery = &g_array_index(seal->deliveries, Delivery, i);
		VmqGrant        grant = delivery_grant(delivery);
		Record          message = durable_describe(delivery->msg);
		Record          receiver =
			durable_describe_receiver(&grant, delivery->qos, delivery->retain, &ids);

		if (message.time_ms != 0)
			message.time_ms -= (uint64_t) seal->segment.shift_ms;
		receiver.filter = record_string(seal->group);
		block_writer_add(writer, message, receiver);
	}
	buf_free(&ids);
	seal->file = block_writer_finish(writer);
}

/* ---- the file replaces the deliveries ---- */

static bool
is_same(const Delivery *a, const Delivery *b)
{
	return a->msg == b->msg && a->qos == b->qos && a->retain == b->retain;
}

/* The part of the segment with which the queue still begins. It has no delivery if the queue differs. */
static Segment
find_rest(Sealing *sealing, const Seal *seal)
{
	const Delivery *copies = (const void *) seal->deliveries->data;
	Segment         rest = seal->segment;
	uint32_t        n_found = 0;

	for (uint32_t i = 0; i < sealing->state->resident.n && n_found < rest.n; i++) {
		Delivery *delivery = resident_at(&sealing->state->resident, i);

		if (!is_sealable(sealing, delivery))
			continue;
		while (n_found == 0 && rest.n > 0 && !is_same(delivery, &copies[rest.n_skipped])) {
			rest.bytes -= delivery_bytes(&copies[rest.n_skipped++]);
			rest.n--;
		}
		if (rest.n == 0 || !is_same(delivery, &copies[rest.n_skipped + n_found]))
			break;
		n_found++;
	}
	if (n_found < rest.n)
		rest.n = 0;
	return rest;
}

/* Returns false if the queue has changed so that the file is of no use. */
static bool
replace(Sealing *sealing, const Seal *seal)
{
	QueueState *state = sealing->state;
	Segment     rest = find_rest(sealing, seal);

	if (rest.n == 0)
		return false;

	g_autoptr(GArray) sealed = resident_extract(&state->resident, is_sealable, sealing, rest.n);

	for (guint i = 0; i < sealed->len; i++) {
		delivery_write_drop(state->queue, &g_array_index(sealed, Delivery, i));
		delivery_clear(&g_array_index(sealed, Delivery, i));
	}
	sealed_add(state, &rest, false);
	return true;
}

static void
pause_after_failure(Sealing *sealing, const char *why)
{
	vmq_warn_limited(
		10000, "session",
		"the queue of client=%s cannot be written to disk now, and grows in memory: %s",
		state_get_owner(sealing->state).name, why != NULL ? why : "the disk has failed");
	set_phase(sealing, SEALING_PAUSES);
	sealing->pause_ms = CLAMP(2 * sealing->pause_ms, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);
	worker_set_timer(worker_here(), &sealing->pause, vmq_now_ms() + sealing->pause_ms);
}

static void
grow_again(Sealing *sealing)
{
	set_phase(sealing, SEALING_GROWS);
	sealing->weighed_at = 0;
	sealing_begin_if_due(sealing->state);
}

static void start_waiting(void);

static void
on_put(VmqSegmentResult result, G_GNUC_UNUSED GBytes *blocks, const char *why, void *data)
{
	Seal *seal = data;

	if (!journal_is_open()) { /* the broker ends */
		seal_free(seal);
		return;
	}

	QueueState *state = state_find(seal->ops, seal->addr);
	Sealing    *sealing = state != NULL ? state->sealing : NULL;
	bool        is_awaited =
		sealing != NULL && sealing->phase == SEALING_WRITES && sealing->seal == seal;

	if (is_awaited && result == VMQ_SEGMENT_OK && replace(sealing, seal))
		seal->ops->on_change(state->queue);
	segment_release(&seal->segment.name, true);
	seals.n--;
	seals.bytes -= seal->segment.bytes;
	seal_free(seal);
	if (is_awaited && result == VMQ_SEGMENT_OK) {
		sealing->pause_ms = 0;
		grow_again(sealing);
	} else if (is_awaited) {
		pause_after_failure(sealing, why);
	}
	start_waiting();
}

static void
on_packed(void *data)
{
	Seal *seal = data;

	if (!journal_is_open()) {
		seal_free(seal);
		return;
	}

	g_autoptr(GBytes) file = g_steal_pointer(&seal->file);

	segment_use(&seal->segment.name);
	segment_put(&seal->segment.name, file, on_put, seal, seal_free);
}

/* ---- the seals of a worker ---- */

static void
start_waiting(void)
{
	while (seals.waiting.length > 0 && seals.n < MAX_SEALS && seals.bytes < MAX_SEALING_BYTES) {
		Sealing   *sealing = g_queue_pop_head_link(&seals.waiting)->data;
		QueueOwner owner = state_get_owner(sealing->state);
		Seal      *seal = seal_new(sealing, &owner);

		if (seal->segment.n == 0 || !sealing_is_possible(&owner)) {
			seal_free(seal);
			set_phase(sealing, SEALING_GROWS);
			continue;
		}
		set_phase(sealing, SEALING_WRITES);
		sealing->seal = seal;
		seals.n++;
		seals.bytes += seal->segment.bytes;
		vmq_offload(pack, on_packed, seal);
	}
}

static void
begin(Sealing *sealing)
{
	set_phase(sealing, SEALING_WAITS);
	g_queue_push_tail_link(&seals.waiting, &sealing->link);
	start_waiting();
}

static void
on_pause(Timer *timer)
{
	grow_again(container_of(timer, Sealing, pause));
}

/* NULL: the queue cannot be sealed now. */
static Sealing *
get_sealing(QueueState *state)
{
	if (G_LIKELY(state->resident.bytes < QUEUE_SEAL_LEAST_BYTES) || !journal_is_open())
		return NULL;

	QueueOwner owner = state_get_owner(state);

	if (!sealing_is_possible(&owner) || journal_is_stalled() || owner.is_undecided)
		return NULL;
	if (state->sealing == NULL) {
		state->sealing = g_new(Sealing, 1);
		*state->sealing =
			(Sealing){state, .link.data = state->sealing, .pause.func = on_pause};
		n_long_queues++;
	}
	state->sealing->is_of_group = owner.group != 0;
	state->sealing->is_consumed = owner.is_consumed;
	return state->sealing;
}

void
sealing_begin_if_due(QueueState *state)
{
	Sealing *sealing = get_sealing(state);

	if (sealing != NULL && sealing->phase == SEALING_GROWS && is_due(sealing))
		begin(sealing);
}

bool
sealing_begin_now(QueueState *state)
{
	Sealing *sealing = get_sealing(state);
	uint64_t enough = QUEUE_SEAL_LEAST_BYTES / 2;

	if (sealing == NULL || sealing->pause_ms != 0)
		return false;
	if (sealing->phase == SEALING_GROWS && weigh(sealing, enough, true) >= enough)
		begin(sealing);
	return sealing->phase != SEALING_GROWS;
}

bool
sealing_has_failed(const QueueState *state)
{
	return state->sealing != NULL && state->sealing->pause_ms != 0;
}

void
sealing_stop(QueueState *state)
{
	Sealing *sealing = state->sealing;

	if (sealing == NULL)
		return;
	if (sealing->phase == SEALING_WAITS)
		g_queue_unlink(&seals.waiting, &sealing->link);
	worker_stop_timer(worker_here(), &sealing->pause);
	g_clear_pointer(&state->sealing, g_free);
	n_long_queues--;
}
