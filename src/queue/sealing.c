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

/* A queue is shared if it has so many times its weight. */
#define SHARED_FACTOR 8

/* What a delivery takes in the queue and in the copies of the journal, without its message. */
#define DELIVERY_BYTES 128

#define DELIVERIES_PER_STEP 8

/* The seals of one worker that are in progress. */
#define MAX_SEALS         256
#define MAX_SEALING_BYTES (8 * MEBIBYTE)

/* A file takes the fillers of other queues up to this size, from a search of so many deliveries. */
#define FILLERS_BYTES (UINT64_C(64) << 10)
#define FILLERS_STEPS 32768

/* Publishers wait so long for a disk or a node that fails. That outlasts a failover. */
#define PATIENCE_MS 30000
#define PAUSE_MS    500

/* It exists while the queue has enough in memory for a segment. */
typedef struct Sealing {
	QueueState *state;
	CacheEntry  entry;
	const Seal *seal; /* CACHE_WRITING, unless it is in `waiting` */
	GList       link;
	GQueue     *list;           /* that has `link`: `unweighed`, `waiting`, or NULL */
	uint64_t    weighed_at;     /* the lowest Resident.bytes since it was weighed */
	float       broadcast_part; /* of its bytes, when it was weighed */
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
	GQueue       waiting;    /* for a file that another queue writes */
	const void  *last_added; /* the address of a message */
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
	if (sealing->list != NULL)
		g_queue_unlink(g_steal_pointer(&sealing->list), &sealing->link);
}

static void
enlist(Sealing *sealing, GQueue *list)
{
	unlist(sealing);
	sealing->list = list;
	g_queue_push_tail_link(list, &sealing->link);
}

/* How many share the memory of the message. */
static unsigned
count_holders(const VmqMsg *msg)
{
	int refs = g_atomic_int_get(&msg->refs);

	return (unsigned) (msg->marks & MSG_RESTORING ? MAX(refs - 2, 1) : refs);
}

/* A large message that others wait for, too, makes no queue long: each would read it back. */
static void
weigh(Sealing *sealing)
{
	const Resident *resident = &sealing->state->resident;
	QueueOwner      owner = state_get_owner(sealing->state);
	bool            is_burst = owner.is_consumed && sealing->state->sealed == NULL;
	uint32_t  n = owner.may_seal && !owner.has_left && !owner.is_undecided ? resident->n : 0;
	uint64_t  all_bytes = 0, weight = 0, large_weight = 0, broadcast_bytes = 0;
	CacheKind kind = CACHE_SHORT;

	g_assert(sealing->seal == NULL);
	for (uint32_t i = 0; i < n; i++) {
		const Delivery *delivery = resident_at(resident, i);
		uint32_t        bytes = (uint32_t) delivery_bytes(delivery);
		unsigned        refs = count_holders(delivery->msg);

		if (!seal_accepts(delivery, owner.group != 0))
			continue;
		all_bytes += bytes;
		weight += DELIVERY_BYTES + bytes / refs;
		if (refs > 1 && bytes >= (size_t) MSG_LARGE_BYTES)
			large_weight += bytes / refs;
		if (refs >= SHARING_LEAST_REFS)
			broadcast_bytes += bytes;
	}
	if (all_bytes < QUEUE_SEAL_LEAST_BYTES)
		kind = CACHE_NONE;
	else if (weight - large_weight >= (is_burst ? BURST_BYTES : LONG_BYTES))
		kind = CACHE_LONG;
	else if (weight < QUEUE_SEAL_LEAST_BYTES / 2 || all_bytes > weight * SHARED_FACTOR)
		kind = CACHE_SHARED;
	cache_set(&sealing->entry, kind, weight);
	sealing->weighed_at = resident->bytes;
	sealing->broadcast_part = (float) broadcast_bytes / (float) MAX(resident->bytes, 1);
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
		*sealing = (Sealing){.state = state, .link.data = sealing};
	}
	if (sealing->list != NULL || sealing->seal != NULL)
		return;
	enlist(sealing, &sealer.unweighed);
	wake();
}

uint64_t
sealing_get_broadcast_bytes(const QueueState *state)
{
	double part = state->sealing != NULL ? state->sealing->broadcast_part : 0;

	return MIN((uint64_t) (part * (double) state->resident.bytes), state->resident.bytes);
}

uint64_t
sealing_get_broadcast_share(const QueueState *state)
{
	const Sealing *sealing = state->sealing;
	uint64_t       bytes = sealing_get_broadcast_bytes(state);
	uint64_t       weight = sealing != NULL ? sealing->entry.weight : 0;

	return MIN(bytes, weight - MIN(weight, state->resident.bytes - bytes));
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
	if (sealer.throttle == NULL) {
		sealer.throttle = vmq_throttle_new(get_backlog, NULL, 0);
		vmq_throttle_set_name(sealer.throttle, "queue_memory");
	}
	vmq_throttle_set_bound(sealer.throttle, VMQ_BOUND_BYTES);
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
	bool     is_repeated = delivery->msg == sealer.last_added &&
	                   sharing_count_queues(delivery->msg) > 1; /* the first queue has paid */
	size_t bytes = DELIVERY_BYTES + (is_repeated ? 0 : delivery_bytes(delivery));

	if (sealing != NULL &&
	    sealing->entry.kind == CACHE_WRITING) { /* a seal would falsify a weight */
		sealer.last_added = delivery->msg;
		cache_set(&sealing->entry, CACHE_WRITING, sealing->entry.weight + bytes);
		wake();
	} else if (sealing == NULL || has_grown(sealing)) {
		sealing_review(state);
	} else {
		sealing->weighed_at = MIN(sealing->weighed_at, state->resident.bytes);
	}
	if (state->sealing != NULL && cache_is_in_backlog(&state->sealing->entry) &&
	    state_get_owner(state).may_seal) {
		sealer.last_added = delivery->msg;
		throttle(delivery->msg, bytes);
	}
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

/* The seal still has a reference to each message. */
static uint64_t
weigh_seal(const Seal *seal)
{
	uint64_t weight = 0;

	for (uint32_t i = 0; i < seal->segment.n; i++) {
		const Delivery *delivery = &g_array_index(seal->deliveries, Delivery, i);

		weight += DELIVERY_BYTES +
		          delivery_bytes(delivery) / sharing_count_queues(delivery->msg);
	}
	return weight;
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
		cache_note_freed(MIN(sealing->entry.weight, weigh_seal(seal)));
		seal->ops->on_change(state->queue);
	}
	if (state->resident.bytes < QUEUE_SEAL_LEAST_BYTES)
		sealing_stop(state);
	else
		sealing_review(state);
}

static void
on_listed_file(G_GNUC_UNUSED void *unused)
{
	while (sealer.waiting.length > 0) {
		enlist(sealer.waiting.head->data, &sealer.unweighed);
		wake();
	}
}

static void
on_put(VmqSegmentResult result, G_GNUC_UNUSED GBytes *blocks, const char *why, void *data)
{
	Seal *seal = data;

	if (!journal_is_open()) { /* the broker ends */
		seal_free(seal);
		return;
	}

	QueueState    *state = state_find(seal->ops, seal->addr);
	VmqSegmentName name = seal->segment.name;

	if (seal->kind != PIECE_OWN) {
		sharing_finish(&name, result == VMQ_SEGMENT_OK ? seal->offsets : NULL);
		for (unsigned i = 0; i < vmq_workers(); i++)
			vmq_invoke(i, on_listed_file, NULL, NULL);
	}
	if (result == VMQ_SEGMENT_OK)
		sealer.state = SEALER_WORKS;
	if (state != NULL && state->sealing != NULL && state->sealing->seal == seal)
		finish(state, seal, result, why);
	sealer.n_seals--;
	sealer.seal_bytes -= seal->segment.bytes;
	seal_free(seal);
	segment_release(&name, true);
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

/* The queues that are due next wait for the same broadcasts, and would each need a file for their fillers. */
static void
add_fillers(Seal *seal, const Sealing *sealing, uint64_t most_bytes)
{
	uint64_t bytes = seal->segment.bytes;
	uint32_t n_steps = FILLERS_STEPS;

	for (CacheEntry *entry = cache_find_next(&sealing->entry);
	     entry != NULL && bytes < FILLERS_BYTES && n_steps-- > 0;
	     entry = cache_find_next(entry))
		bytes += seal_add_filler(seal, container_of(entry, Sealing, entry)->state,
		                         most_bytes, &n_steps);
}

/* Returns the number of deliveries that it has replaced at once, as their file exists. */
static uint32_t
begin(Sealing *sealing)
{
	uint64_t threshold = cache_get_threshold(), most_bytes = MIN(SEGMENT_BYTES, threshold);
	Seal    *seal = seal_new(sealing->state, most_bytes);
	uint32_t n = seal != NULL ? seal->segment.n : 0;

	g_assert(seal == NULL || n > 0);
	if (seal != NULL && seal->kind == PIECE_WRITTEN) {
		finish(sealing->state, seal, VMQ_SEGMENT_OK, NULL);
		seal_free(seal);
		worker_take_steps(worker_here(), n);
		return n;
	}
	if (seal != NULL && seal->kind == PIECE_FILLER)
		add_fillers(seal, sealing, most_bytes);
	cache_set(&sealing->entry, CACHE_WRITING, sealing->entry.weight);
	if (seal == NULL) {
		enlist(sealing, &sealer.waiting);
		return 0;
	}
	sealing->seal = seal;
	sealer.n_seals++;
	sealer.seal_bytes += seal->segment.bytes;
	vmq_offload(seal_pack, on_packed, seal);
	return 0;
}

static bool
has_room_for_seal(void)
{
	return sealer.pause.place == 0 &&
	       sealer.n_seals < (sealer.state == SEALER_WORKS ? MAX_SEALS : 1) &&
	       sealer.seal_bytes < MAX_SEALING_BYTES &&
	       sealer.seal_bytes < cache_get_threshold() / vmq_workers();
}

/* Returns false if there is nothing more to do now. `work` grows by about 1 for what a seal takes. */
static bool
seal_next(unsigned *work)
{
	if (!has_room_for_seal())
		return false;

	CacheEntry *due = cache_find_due();

	if (due == NULL) {
		if (sealer.n_seals == 0 && sealer.waiting.length == 0)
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
		*work += begin(sealing) / DELIVERIES_PER_STEP;
	return true;
}

/* Weighing does not wait for a quieter turn: the throttle depends on it, and the additions have paid for it. */
static void
on_task(G_GNUC_UNUSED TurnTask *task)
{
	while (sealer.unweighed.length > 0)
		weigh(sealer.unweighed.head->data);
	for (unsigned n = 0; seal_next(&n); n++)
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
