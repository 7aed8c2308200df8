/* SPDX-License-Identifier: Apache-2.0 */
/* sealing.c - turns the deliveries behind the segments of a queue into one more segment */
#include "session/sealing.h"

#include "base/container.h"
#include "core/durable.h"
#include "journal/steady.h"
#include "run/worker.h"
#include "segment/block.h"
#include "segment/store.h"
#include "session/sealed.h"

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
 * A large message that others wait for, too, would be copied for each. A queue keeps twice the above of them.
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
} SealingState;

/* Another thread reads it, and it may outlast its session. */
typedef struct {
	VmqAddr addr;
	Segment segment;
	GArray *deliveries;
	char   *group; /* of a keeper; else NULL */
	GBytes *file;
} Seal;

/* It exists from the time when the queue is long until it is empty. */
struct Sealing {
	Session     *session;
	SealingState state;
	GList        link;       /* SEALING_WAITS */
	const Seal  *seal;       /* SEALING_WRITES */
	uint64_t     weighed_at; /* Queue.bytes when the queue was found too light */
	int64_t      pause_ms;   /* 0: the last seal has not failed */
	Timer        pause;
};

static _Atomic uint32_t n_long_queues;

static _Thread_local struct {
	GQueue   waiting;
	unsigned n;
	uint64_t bytes;
} seals;

static void
set_state(Sealing *sealing, SealingState next)
{
	g_assert(next == SEALING_GROWS || next == sealing->state + 1);
	sealing->state = next;
}

bool
sealing_is_possible(const Session *session)
{
	return journal_is_open() && session->left == NULL &&
	       ((session->is_durable && session->expiry_s > 0) || session->rare->keeper != NULL) &&
	       segments_get_mode() == VMQ_SEGMENTS_SEAL;
}

bool
sealing_is_running(const Session *session)
{
	const Sealing *sealing = session->rare->sealing;

	return sealing != NULL && (sealing->state == SEALING_WAITS || sealing->state == SEALING_WRITES);
}

/* A member must be able to give the messages of its groups back at once. */
static bool
is_sealable(const Delivery *delivery, void *session)
{
	return !delivery->is_ahead && !delivery->is_undecided &&
	       (!delivery->is_shared || ((Session *) session)->rare->keeper != NULL);
}

/* ---- when ---- */

/* The memory that a seal would free, with this queue's share of what others wait for, too. */
static uint64_t
weigh(Session *session, uint64_t enough, bool counts_large)
{
	uint64_t weight = 0;

	for (uint32_t i = 0; i < session->queue.n && weight < enough; i++) {
		const Delivery *delivery = queue_peek(&session->queue, i);
		size_t          bytes = delivery_bytes(delivery);
		unsigned        refs = (unsigned) g_atomic_int_get(&delivery->msg->refs);

		if (is_sealable(delivery, session) &&
		    (counts_large || refs == 1 || bytes < LARGE_BYTES))
			weight += DELIVERY_BYTES + bytes / refs;
	}
	return weight;
}

static bool
is_due(Sealing *sealing)
{
	Session     *session = sealing->session;
	const Queue *queue = &session->queue;
	uint64_t     limit = core_limits()->memory_limit;
	uint64_t     shared = limit != 0 ? MIN(SHARED_BYTES, limit / SHARED_DIVISOR) : SHARED_BYTES;
	uint64_t     share = shared / atomic_load_explicit(&n_long_queues, memory_order_relaxed);
	bool         is_sent = session->outlet != NULL || session->rare->keeper != NULL;
	uint64_t     most = is_sent && !queue->has_segments ? BURST_BYTES : USUAL_BYTES;
	uint64_t     enough = CLAMP(share, SEALING_LEAST_BYTES, most);

	sealing->weighed_at = MIN(sealing->weighed_at, queue->bytes);
	if (queue->bytes < enough || queue->bytes < sealing->weighed_at + sealing->weighed_at / 8)
		return false;
	sealing->weighed_at = queue->bytes;
	if (queue->bytes >= 2 * shared && weigh(session, UINT64_MAX, true) >= queue->bytes / FEW_QUEUES)
		return true;
	return weigh(session, enough, false) >= enough;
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
	VmqGrant grant = delivery_grant(delivery);
	Delivery copy = delivery_new(msg, &grant, delivery->qos, delivery->retain);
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
seal_new(Session *session)
{
	Seal   *seal = g_new(Seal, 1);
	int64_t skew_ms = steady_skew_ms();

	*seal = (Seal){.addr = session->addr,
	               .segment = {.name = segment_name_new(),
	                           .oldest_ms = steady_now_ms() + skew_ms,
	                           .shift_ms = -skew_ms,
	                           .is_private = true},
	               .deliveries = g_array_new(FALSE, FALSE, sizeof(Delivery)),
	               .group = session->rare->keeper != NULL ? g_strdup(session->id) : NULL};
	keeper_sort(session);
	for (uint32_t i = 0; i < session->queue.n && seal->segment.bytes < SEGMENT_BYTES; i++)
		if (is_sealable(queue_peek(&session->queue, i), session))
			seal_add(seal, queue_peek(&session->queue, i));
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
		Record receiver = durable_describe_receiver(&grant, delivery->qos, delivery->retain, &ids);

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
find_rest(Session *session, const Seal *seal)
{
	const Delivery *copies = (const void *) seal->deliveries->data;
	Segment         rest = seal->segment;
	uint32_t        n_found = 0;

	for (uint32_t i = 0; i < session->queue.n && n_found < rest.n; i++) {
		const Delivery *delivery = queue_peek(&session->queue, i);

		if (!is_sealable(delivery, session))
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

static void
replace(Session *session, const Seal *seal)
{
	keeper_sort(session);

	Segment  rest = find_rest(session, seal);
	uint32_t n_kept = 0;
	Delivery delivery;

	if (rest.n == 0)
		return;
	for (uint32_t n = rest.n; n > 0 && queue_pop(&session->queue, &delivery);) {
		if (!is_sealable(&delivery, session)) {
			queue_push(&session->queue, delivery);
			n_kept++;
			continue;
		}
		session_write_drop(session, &delivery);
		delivery_clear(&delivery);
		n--;
	}
	queue_advance_last(&session->queue, n_kept, 0);
	session->rights.n_unchecked = MIN(session->rights.n_unchecked, session->queue.n);
	sealed_add(session, &rest);
}

static void
pause_after_failure(Sealing *sealing, const char *why)
{
	vmq_warn_limited(10000, "session",
	                 "the queue of client=%s cannot be written to disk now, and grows in memory: %s",
	                 sealing->session->owner.client_id, why != NULL ? why : "the disk has failed");
	set_state(sealing, SEALING_PAUSES);
	sealing->pause_ms = CLAMP(2 * sealing->pause_ms, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);
	worker_set_timer(worker_here(), &sealing->pause, vmq_now_ms() + sealing->pause_ms);
}

static void
grow_again(Sealing *sealing)
{
	set_state(sealing, SEALING_GROWS);
	sealing->weighed_at = 0;
	sealing_consider(sealing->session);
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

	Session *session = session_find_at(seal->addr);
	Sealing *sealing = session != NULL ? session->rare->sealing : NULL;
	bool is_awaited = sealing != NULL && sealing->state == SEALING_WRITES && sealing->seal == seal;

	if (is_awaited && result == VMQ_SEGMENT_OK)
		replace(session, seal);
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
		Sealing *sealing = g_queue_pop_head_link(&seals.waiting)->data;
		Seal    *seal = seal_new(sealing->session);

		if (seal->segment.n == 0 || !sealing_is_possible(sealing->session)) {
			seal_free(seal);
			set_state(sealing, SEALING_GROWS);
			continue;
		}
		set_state(sealing, SEALING_WRITES);
		sealing->seal = seal;
		seals.n++;
		seals.bytes += seal->segment.bytes;
		vmq_offload(pack, on_packed, seal);
	}
}

static void
begin(Sealing *sealing)
{
	set_state(sealing, SEALING_WAITS);
	g_queue_push_tail_link(&seals.waiting, &sealing->link);
	start_waiting();
}

static void
on_pause(Timer *timer)
{
	grow_again(container_of(timer, Sealing, pause));
}

/* NULL: the queue cannot be sealed now. After a restart, a move first has to decide about its messages. */
static Sealing *
get_sealing(Session *session)
{
	Sealing *sealing = session->rare->sealing;

	if (!sealing_is_possible(session) || journal_is_stalled() ||
	    (session->note != NULL && session->move == NULL))
		return NULL;
	if (sealing == NULL) {
		sealing = session_change_rare(session)->sealing = g_new(Sealing, 1);
		*sealing = (Sealing){session, .link.data = sealing, .pause.func = on_pause};
		n_long_queues++;
	}
	return sealing;
}

void
sealing_look(Session *session)
{
	Sealing *sealing = get_sealing(session);

	if (sealing != NULL && sealing->state == SEALING_GROWS && is_due(sealing))
		begin(sealing);
}

uint64_t
sealing_hurry(Session *session)
{
	Sealing *sealing = session->queue.bytes >= SEALING_LEAST_BYTES ? get_sealing(session) : NULL;

	if (sealing == NULL || sealing->pause_ms != 0)
		return 0;

	uint64_t weight = weigh(session, UINT64_MAX, true);

	if (sealing->state == SEALING_GROWS && weight >= SEALING_LEAST_BYTES / 2)
		begin(sealing);
	return sealing->state != SEALING_GROWS ? weight : 0;
}

bool
sealing_has_failed(const Session *session)
{
	return session->rare->sealing != NULL && session->rare->sealing->pause_ms != 0;
}

void
sealing_stop(Session *session)
{
	Sealing *sealing = session->rare->sealing;

	if (sealing == NULL)
		return;
	if (sealing->state == SEALING_WAITS)
		g_queue_unlink(&seals.waiting, &sealing->link);
	worker_stop_timer(worker_here(), &sealing->pause);
	g_clear_pointer(&session_change_rare(session)->sealing, g_free);
	n_long_queues--;
}
