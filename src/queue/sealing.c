/* SPDX-License-Identifier: Apache-2.0 */
/* sealing.c - weighs queues, seals those that cache.h chooses, and throttles publishers who are faster */
#include "queue/sealing.h"

#include "base/container.h"
#include "journal/journal.h"
#include "queue/cache.h"
#include "queue/seal.h"
#include "run/worker.h"
#include "segment/store.h"

#include <internal/sealing.h>
#include <internal/sink.h>
#include <vibemq/log.h>

#define MEBIBYTE (UINT64_C(1) << 20)

/* A queue is long from this weight on. One that is being sent may have a burst, which memory serves faster. */
#define LONG_BYTES  (2 * MEBIBYTE)
#define BURST_BYTES (8 * MEBIBYTE)

#define SEGMENT_BYTES (4 * MEBIBYTE)

/* A queue is shared if sealing would write so many times its weight. */
#define SHARED_FACTOR 8

/* What a delivery takes in the queue and in the copies of the journal, without its message. */
#define DELIVERY_BYTES 128

#define DELIVERIES_PER_STEP 8

/* The seals of one worker that are in progress. */
#define MAX_SEALS         256
#define MAX_SEALING_BYTES (8 * MEBIBYTE)

/* Publishers wait so long for a disk or a node that fails. That outlasts a failover. */
#define PATIENCE_MS 30000
#define PAUSE_MS    500

/* It exists while the queue has enough in memory for a segment. */
typedef struct Sealing {
	QueueState *state;
	CacheEntry  entry;
	const Seal *seal;       /* CACHE_WRITING */
	GList       link;       /* in `unweighed`; data NULL: it is not */
	uint64_t    weighed_at; /* the lowest Resident.bytes since it was weighed */
} Sealing;

typedef enum {
	SEALER_WORKS,
	SEALER_RETRIES, /* with one seal after each pause; publishers wait */
	SEALER_FAILED,  /* likewise, but they do not */
} SealerState;

static _Thread_local struct {
	SealerState  state;
	int64_t      retries_until_ms;
	GQueue       unweighed;
	unsigned     n_seals;
	uint64_t     seal_bytes;
	TurnTask     task;
	Timer        pause;
	VmqThrottle *throttle; /* NULL: it was never needed */
} sealer;

static void on_task(TurnTask *task);

static void
wake(void)
{
	sealer.task.run = on_task;
	worker_at_turn_end(worker_here(), TURN_WORK, &sealer.task);
}

bool
sealing_is_possible(const QueueOwner *owner)
{
	return journal_is_open() && owner->may_seal && !owner->has_left &&
	       segments_get_mode() == VMQ_SEGMENTS_SEAL;
}

static CacheFlow
get_flow(void)
{
	if (!journal_is_open() || journal_is_stalled() || segments_get_mode() != VMQ_SEGMENTS_SEAL)
		return CACHE_SUSPENDED;
	return sealer.state == SEALER_FAILED ? CACHE_FAILED : CACHE_DRAINS;
}

bool
sealing_is_running(const QueueState *state)
{
	const Sealing *sealing = state->sealing;

	return sealing != NULL && get_flow() == CACHE_DRAINS &&
	       (sealing->entry.kind == CACHE_LONG || sealing->entry.kind == CACHE_WRITING);
}

/* ---- weights ---- */

static void
unlist(Sealing *sealing)
{
	if (sealing->link.data != NULL)
		g_queue_unlink(&sealer.unweighed, &sealing->link);
	sealing->link.data = NULL;
}

/* A large message that others wait for, too, makes no queue long: it would be copied for each. */
static void
weigh(Sealing *sealing)
{
	const Resident *resident = &sealing->state->resident;
	QueueOwner      owner = state_get_owner(sealing->state);
	bool            is_burst = owner.is_consumed && sealing->state->sealed == NULL;
	uint32_t  n = owner.may_seal && !owner.has_left && !owner.is_undecided ? resident->n : 0;
	uint64_t  all_bytes = 0, weight = 0, large_weight = 0;
	CacheKind kind = CACHE_SHORT;

	g_assert(sealing->seal == NULL);
	for (uint32_t i = 0; i < n; i++) {
		const Delivery *delivery = resident_at(resident, i);
		uint32_t        bytes = (uint32_t) delivery_bytes(delivery);
		unsigned        refs = (unsigned) g_atomic_int_get(&delivery->msg->refs);

		if (!seal_accepts(delivery, owner.group != 0))
			continue;
		all_bytes += bytes;
		weight += DELIVERY_BYTES + bytes / refs;
		if (refs > 1 && bytes >= (size_t) MSG_LARGE_BYTES)
			large_weight += bytes / refs;
	}
	if (all_bytes < QUEUE_SEAL_LEAST_BYTES)
		kind = CACHE_NONE;
	else if (weight - large_weight >= (is_burst ? BURST_BYTES : LONG_BYTES))
		kind = CACHE_LONG;
	else if (weight < QUEUE_SEAL_LEAST_BYTES / 2 || all_bytes > weight * SHARED_FACTOR)
		kind = CACHE_SHARED;
	cache_set(&sealing->entry, kind, weight);
	sealing->weighed_at = resident->bytes;
	unlist(sealing);
	worker_take_steps(worker_here(), 1 + n / DELIVERIES_PER_STEP);
}

/* It is weighed at the end of the turn, when a new message has reached all its queues. */
void
sealing_review(QueueState *state)
{
	Sealing *sealing = state->sealing;

	if (sealing == NULL) {
		if (state->resident.bytes < QUEUE_SEAL_LEAST_BYTES ||
		    (!vmq_shelf_exists() && segments_get_mode() != VMQ_SEGMENTS_SEAL))
			return;
		sealing = state->sealing = g_new(Sealing, 1);
		*sealing = (Sealing){.state = state};
	}
	if (sealing->link.data != NULL || sealing->seal != NULL)
		return;
	sealing->link.data = sealing;
	g_queue_push_tail_link(&sealer.unweighed, &sealing->link);
	wake();
}

void
sealing_stop(QueueState *state)
{
	Sealing *sealing = state->sealing;

	if (sealing == NULL)
		return;
	if (sealing->entry.kind != CACHE_NONE)
		wake();
	unlist(sealing);
	cache_set(&sealing->entry, CACHE_NONE, 0);
	g_clear_pointer(&state->sealing, g_free);
}

/* ---- publishers ---- */

static VmqBacklog
get_backlog(G_GNUC_UNUSED void *data)
{
	return vmq_sealing_get_backlog();
}

static void
throttle(const VmqMsg *msg, size_t bytes)
{
	if (sealer.throttle == NULL)
		sealer.throttle = vmq_throttle_new(get_backlog, NULL, 0);
	vmq_throttle_set_ceiling(sealer.throttle, 2 * cache_get_threshold());
	if (!vmq_throttle_added(sealer.throttle, vmq_msg_get_publisher(msg), bytes))
		return;
	vmq_counter_add(core.counters.queue_memory_throttled, 1);
	vmq_info_limited(
		10000, "session",
		"publishers are throttled, because queues grow faster than they go to disk "
		"(limits.queue_memory)");
}

/* By an eighth, or so that it may have become long. */
static bool
has_grown(const Sealing *sealing)
{
	uint64_t bytes = sealing->state->resident.bytes, before = sealing->weighed_at;

	return bytes > before / 8 * 9 ||
	       (before < BURST_BYTES && bytes / LONG_BYTES > before / LONG_BYTES);
}

void
sealing_note_added(QueueState *state, const Delivery *delivery)
{
	Sealing *sealing = state->sealing;
	size_t   bytes = DELIVERY_BYTES + delivery_bytes(delivery);

	if (sealing != NULL && sealing->seal != NULL) { /* its references would falsify a weight */
		cache_set(&sealing->entry, CACHE_WRITING, sealing->entry.weight + bytes);
		wake();
	} else if (sealing == NULL || has_grown(sealing)) {
		sealing_review(state);
	} else {
		sealing->weighed_at = MIN(sealing->weighed_at, state->resident.bytes);
	}
	if (state->sealing != NULL && cache_is_in_backlog(&state->sealing->entry) &&
	    state_get_owner(state).may_seal)
		throttle(delivery->msg, bytes);
}

/* ---- seals ---- */

static void
on_pause(G_GNUC_UNUSED Timer *timer)
{
	wake();
}

static void
pause_seals(void)
{
	sealer.pause.func = on_pause;
	worker_set_timer(worker_here(), &sealer.pause, vmq_now_ms() + PAUSE_MS);
}

static void
note_failure(const QueueState *state, VmqSegmentResult result, const char *why)
{
	vmq_warn_limited(
		10000, "session",
		"the queue of client=%s cannot be written to disk now, and grows in memory: %s",
		state_get_owner(state).name, why != NULL ? why : "the disk has failed");
	if (sealer.state == SEALER_WORKS) {
		sealer.state = SEALER_RETRIES;
		sealer.retries_until_ms = vmq_now_ms() + PATIENCE_MS;
	}
	if (result == VMQ_SEGMENT_FULL || vmq_now_ms() >= sealer.retries_until_ms)
		sealer.state = SEALER_FAILED;
	pause_seals();
}

/* The queue still waits for this seal. */
static void
finish(QueueState *state, Seal *seal, VmqSegmentResult result, const char *why)
{
	Sealing *sealing = state->sealing;

	sealing->seal = NULL;
	if (result != VMQ_SEGMENT_OK) {
		note_failure(state, result, why);
	} else if (seal_replace(seal, state)) {
		cache_note_freed(
			MIN(sealing->entry.weight,
		            seal->segment.bytes + (uint64_t) seal->segment.n * DELIVERY_BYTES));
		seal->ops->on_change(state->queue);
	}
	if (state->resident.bytes < QUEUE_SEAL_LEAST_BYTES)
		sealing_stop(state);
	else
		sealing_review(state);
}

static void
on_put(VmqSegmentResult result, G_GNUC_UNUSED GBytes *blocks, const char *why, void *data)
{
	Seal *seal = data;

	if (!journal_is_open()) { /* the broker ends */
		seal_free(seal);
		return;
	}

	QueueState *state = state_find(seal->ops, seal->addr);

	if (result == VMQ_SEGMENT_OK)
		sealer.state = SEALER_WORKS;
	if (state != NULL && state->sealing != NULL && state->sealing->seal == seal)
		finish(state, seal, result, why);
	segment_release(&seal->segment.name, true);
	sealer.n_seals--;
	sealer.seal_bytes -= seal->segment.bytes;
	seal_free(seal);
	wake();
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

static void
begin(Sealing *sealing)
{
	uint64_t threshold = cache_get_threshold();
	Seal    *seal = seal_new(sealing->state, MIN(SEGMENT_BYTES, threshold));

	g_assert(seal->segment.n > 0);
	cache_set(&sealing->entry, CACHE_WRITING, sealing->entry.weight);
	sealing->seal = seal;
	sealer.n_seals++;
	sealer.seal_bytes += seal->segment.bytes;
	vmq_offload(seal_pack, on_packed, seal);
}

static bool
has_room_for_seal(void)
{
	return sealer.pause.place == 0 &&
	       sealer.n_seals < (sealer.state == SEALER_WORKS ? MAX_SEALS : 1) &&
	       sealer.seal_bytes < MAX_SEALING_BYTES &&
	       sealer.seal_bytes < cache_get_threshold() / vmq_workers();
}

/* Returns false if there is nothing more to do now. */
static bool
seal_next(void)
{
	if (!has_room_for_seal())
		return false;

	CacheEntry *due = cache_find_due();

	if (due == NULL) {
		if (sealer.n_seals == 0)
			sealer.state = SEALER_WORKS;
		return false;
	}
	if (get_flow() == CACHE_SUSPENDED) {
		pause_seals();
		return false;
	}

	Sealing  *sealing = container_of(due, Sealing, entry);
	uint64_t  weight = due->weight;
	CacheKind kind = due->kind;

	weigh(sealing); /* deliveries may have left */
	if (due->kind == kind && due->weight >= weight - weight / 4)
		begin(sealing);
	return true;
}

/* Weighing does not wait for a quieter turn: the throttle depends on it, and the additions have paid for it. */
static void
on_task(G_GNUC_UNUSED TurnTask *task)
{
	while (sealer.unweighed.length > 0)
		weigh(sealer.unweighed.head->data);
	for (unsigned n = 0; seal_next(); n++)
		if (n >= MAX_SEALS && worker_steps_left(worker_here()) == 0) {
			wake();
			break;
		}
	cache_publish(get_flow());
}

void
sealing_stop_worker(void)
{
	worker_cancel(worker_here(), &sealer.task);
	worker_stop_timer(worker_here(), &sealer.pause);
	g_clear_pointer(&sealer.throttle, vmq_throttle_free);
}
