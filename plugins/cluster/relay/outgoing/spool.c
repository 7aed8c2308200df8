/* SPDX-License-Identifier: Apache-2.0 */
/* spool.c - messages that a peer has not acknowledged yet */
#include "relay/outgoing/spool.h"

#include "link/move_message.h"

#include <vibemq/journal.h>

#define FIRST_ROOM 16

/* So much of the queue is in memory, until the peer acknowledges it. */
#define FETCHED_BYTES ((size_t) 4 << 20)

typedef struct {
	VmqMsg  *msg;
	uint64_t number;
	uint64_t mark;        /* it may be sent when this is safe: see vmq_journal_mark() */
	uint32_t size;        /* size_of() */
	bool     is_recorded; /* the journal has its number */
	bool     is_move;     /* the limits do not count it: see move_message_must_arrive() */
	bool     is_fetched;  /* likewise; it comes from the queue */
	bool     is_qos0;
} Entry;

struct Spool {
	Entry   *ring;
	unsigned room; /* a power of 2 */
	unsigned head, n;
	unsigned n_sent; /* the first ones */
	unsigned gap;    /* free places between these and the others */
	unsigned n_expendable;
	size_t   bytes, unsent_bytes, expendable_bytes;
	uint64_t restored_end; /* lower numbers are from before the start of this process */
	uint64_t next_number;
	uint64_t first_number;      /* since this process was started */
	uint64_t n_acknowledged;    /* ever */
	uint64_t last_dropped_sent; /* the last message that was dropped after it had been sent, */
	uint64_t n_dropped_sent;    /* and how many were */
	unsigned max_messages;
	size_t   max_bytes;
	VmqAddr  sink; /* none: the journal does not keep the messages */

	/* Entries with `is_move`. */
	unsigned   n_moves;
	size_t     move_bytes;
	SpoolLoad *load;
	unsigned   n_marks;
	uint64_t   passed_bytes; /* see spool_get_passed(); those in the queue count, too */

	VmqSinkQueue *queue;        /* NULL: none */
	uint64_t      queue_floor;  /* it has no lower number */
	uint64_t      recorded_end; /* the journal has the numbers of all entries below this */
	uint64_t      resumed;      /* the peer has the messages up to this number */
	unsigned      n_fetched;
	size_t        fetched_bytes;
	uint64_t      debt; /* in bytes: see spool_get_size() */
};

static size_t
size_of(const VmqMsg *msg)
{
	return SPOOL_OVERHEAD_BYTES + vmq_msg_get_topic(msg).size +
	       vmq_msg_get_properties(msg).size + vmq_msg_get_payload(msg).size;
}

static Entry *
place_at(const Spool *spool, unsigned i)
{
	return &spool->ring[(spool->head + i) & (spool->room - 1)];
}

static Entry *
entry_at(const Spool *spool, unsigned i)
{
	return place_at(spool, i < spool->n_sent ? i : i + spool->gap);
}

static void
close_gap(Spool *spool)
{
	for (unsigned i = spool->n_sent; spool->gap > 0 && i-- > 0;)
		*place_at(spool, i + spool->gap) = *place_at(spool, i);
	spool->head = (spool->head + spool->gap) & (spool->room - 1);
	spool->gap = 0;
}

static void
grow(Spool *spool)
{
	unsigned room = spool->room * 2;
	Entry   *ring = g_new(Entry, room);

	for (unsigned i = 0; i < spool->n; i++)
		ring[i] = *entry_at(spool, i);
	g_free(spool->ring);
	spool->ring = ring;
	spool->room = room;
	spool->head = spool->gap = 0;
}

static bool
is_kept(const Spool *spool)
{
	return !vmq_addr_is_none(spool->sink);
}

/* Nobody was promised that it arrives. */
static bool
is_expendable(const Entry *entry)
{
	return entry->is_qos0 && !entry->is_move;
}

static bool
is_of_type(const VmqMsg *msg, MoveType type)
{
	return move_message_is(vmq_msg_get_topic(msg)) && vmq_msg_get_payload(msg).size > 0 &&
	       vmq_msg_get_payload(msg).data[0] == type;
}

/* `step` is 1 or -1. */
static void
count(Spool *spool, const Entry *entry, int step)
{
	size_t bytes = step > 0 ? entry->size : -(size_t) entry->size;

	spool->bytes += bytes;
	if (entry->is_move) {
		spool->n_moves += (unsigned) step;
		spool->move_bytes += bytes;
		g_atomic_int_set(&spool->load->n_here, (gint) (spool->move_bytes / 1024));
	}
	if (entry->is_move && is_of_type(entry->msg, MOVE_MARK))
		spool->n_marks += (unsigned) step;
	if (step < 0 && spool->passed_bytes > 0 && is_of_type(entry->msg, MOVE_MESSAGE))
		spool->passed_bytes -= MIN(spool->passed_bytes, entry->size);
	if (is_expendable(entry)) {
		spool->n_expendable += (unsigned) step;
		spool->expendable_bytes += bytes;
	}
	if (entry->is_fetched) {
		spool->n_fetched += (unsigned) step;
		spool->fetched_bytes += bytes;
	}
}

static SpoolSize
get_limited_size(const Spool *spool)
{
	return (SpoolSize){spool->n - spool->n_moves - spool->n_fetched,
	                   spool->bytes - spool->move_bytes - spool->fetched_bytes};
}

static SpoolSize
get_awaited_size(const Spool *spool)
{
	SpoolSize size = get_limited_size(spool);

	return (SpoolSize){size.n - spool->n_expendable, size.bytes - spool->expendable_bytes};
}

/* The caller frees the place in the ring. Returns whether the message had still to be sent. */
static bool
release(Spool *spool, unsigned i)
{
	Entry entry = *entry_at(spool, i);
	bool  is_unsent = spool->n_sent <= i;

	count(spool, &entry, -1);
	if (is_unsent)
		spool->unsent_bytes -= entry.size;
	else
		spool->n_sent--;
	if (is_kept(spool) && !entry.is_qos0)
		vmq_sink_done(spool->sink, entry.msg, entry.is_recorded ? entry.number : 0);
	vmq_msg_unref(entry.msg);
	return is_unsent;
}

static bool
drop(Spool *spool, unsigned i)
{
	if (i > 0)
		close_gap(spool);

	bool is_unsent = release(spool, i);

	for (; i > 0; i--)
		*entry_at(spool, i) = *entry_at(spool, i - 1);
	spool->head = (spool->head + 1) & (spool->room - 1);
	spool->n--;
	return is_unsent;
}

typedef bool (*DropFunc)(const Spool *spool, const Entry *entry);

/* Drops those with QoS 0 that `is_dropped` chooses, oldest first. Returns how many had still to be sent. */
static unsigned
drop_expendable(Spool *spool, DropFunc is_dropped)
{
	unsigned n_unsent = 0, end = spool->n, place = end;

	close_gap(spool);
	for (unsigned n_left = spool->n_expendable; n_left > 0;)
		n_left -= is_expendable(entry_at(spool, --place));
	for (unsigned i = place; i < end; i++) {
		Entry *entry = entry_at(spool, place);

		*entry = *entry_at(spool, i);
		if (is_expendable(entry) && is_dropped(spool, entry)) {
			n_unsent += release(spool, place);
			spool->n--;
		} else {
			place++;
		}
	}
	return n_unsent;
}

static bool
is_job(G_GNUC_UNUSED const Spool *spool, const Entry *entry)
{
	return vmq_msg_get_group(entry->msg) != NULL;
}

void
spool_drop_qos0_jobs(Spool *spool)
{
	drop_expendable(spool, is_job);
}

static void
drop_first(Spool *spool)
{
	drop(spool, 0);
}

/* ---- adding messages ---- */

/* Dropping from the middle moves the later entries, so it makes room for this part of the limits at once. */
#define ROOM_DIVISOR 32

static bool
is_nearly_full(const Spool *spool, G_GNUC_UNUSED const Entry *entry)
{
	SpoolSize size = get_limited_size(spool);

	return size.n > spool->max_messages - spool->max_messages / ROOM_DIVISOR ||
	       size.bytes > spool->max_bytes - spool->max_bytes / ROOM_DIVISOR;
}

/* Returns how many unsent messages were dropped. */
static unsigned
limit(Spool *spool)
{
	unsigned n_dropped = 0, oldest = 0;

	while (get_limited_size(spool).n > spool->max_messages ||
	       get_limited_size(spool).bytes > spool->max_bytes) {
		while (entry_at(spool, oldest)->is_move || entry_at(spool, oldest)->is_fetched)
			oldest++;

		uint64_t number = entry_at(spool, oldest)->number;

		if (spool->n_expendable > 0 && !is_expendable(entry_at(spool, oldest))) {
			n_dropped += drop_expendable(spool, is_nearly_full);
		} else if (drop(spool, oldest)) {
			n_dropped++;
		} else {
			spool->last_dropped_sent = number;
			spool->n_dropped_sent++;
		}
	}
	return n_dropped;
}

/* As a message that must still be sent. */
static Entry *
append(Spool *spool, VmqMsg *msg, uint64_t number)
{
	if (spool->n + spool->gap == spool->room)
		grow(spool);

	Entry *entry = entry_at(spool, spool->n++);

	*entry = (Entry){.msg = vmq_msg_ref(msg),
	                 .number = number,
	                 .size = (uint32_t) size_of(msg),
	                 .is_move = move_message_must_arrive(msg),
	                 .is_qos0 = vmq_msg_get_qos(msg) == 0};
	count(spool, entry, 1);
	spool->unsent_bytes += entry->size;
	spool->next_number = number + 1;
	return entry;
}

static bool
needs_record(const Spool *spool, const VmqMsg *msg)
{
	return is_kept(spool) && spool->first_number != 0 && vmq_msg_get_qos(msg) == 2;
}

/* The message must not leave before the journal has its number. */
static void
record_number(Spool *spool, Entry *entry)
{
	if (!needs_record(spool, entry->msg))
		return;
	entry->is_recorded = true;
	vmq_sink_number(spool->sink, entry->msg, entry->number);
	entry->mark = vmq_journal_mark();
}

/*
 * After a restart, messages without a number follow all others. But those that were published before a mark must
 * stay before it (marks.h), and likewise before the queue. So the journal gets the numbers of the first `n` now.
 */
static void
record_earlier(Spool *spool, unsigned n)
{
	for (unsigned i = n; i-- > 0 && entry_at(spool, i)->number >= spool->recorded_end;) {
		Entry *entry = entry_at(spool, i);

		if (!entry->is_recorded)
			vmq_sink_number(spool->sink, entry->msg, entry->number);
		entry->is_recorded = true;
	}
	spool->recorded_end = spool->next_number;
}

static void
record_place(Spool *spool, Entry *last)
{
	if (needs_record(spool, last->msg) && move_message_is(vmq_msg_get_topic(last->msg)))
		record_earlier(spool, spool->n - 1);
	record_number(spool, last);
}

static void
note_added(Spool *spool, const VmqMsg *msg)
{
	if (spool_get_length(spool) == 0) /* the queue may have lost some */
		spool->passed_bytes = 0;
	if (is_of_type(msg, MOVE_MESSAGE))
		spool->passed_bytes += size_of(msg);
	if (spool->queue != NULL && !move_message_must_arrive(msg))
		spool->debt += size_of(msg);
}

static void
append_new(Spool *spool, VmqMsg *msg, const VmqGrant *grant)
{
	note_added(spool, msg);

	Entry *entry = append(spool, msg, spool->next_number);

	if (entry->is_qos0)
		return;
	if (is_kept(spool))
		vmq_sink_accept(spool->sink, msg, grant);
	record_place(spool, entry);
}

unsigned
spool_add(Spool *spool, VmqMsg *msg, const VmqGrant *grant)
{
	append_new(spool, msg, grant);
	return limit(spool);
}

/* limit() drops sent messages for an unsent one, but not for one with QoS 0. */
bool
spool_has_room(const Spool *spool, const VmqMsg *msg)
{
	SpoolSize size = get_limited_size(spool);

	if (spool->n_expendable > 0 || vmq_msg_get_qos(msg) == 0)
		return size.n < spool->max_messages &&
		       size.bytes + size_of(msg) <= spool->max_bytes;
	return spool->n - spool->n_sent < spool->max_messages &&
	       spool->unsent_bytes + size_of(msg) <= spool->max_bytes;
}

bool
spool_can_pass(const Spool *spool, const VmqMsg *msg)
{
	return spool->n_sent == spool->n && !spool_has_overflow(spool) && !needs_record(spool, msg);
}

static void
count_as_sent(Spool *spool)
{
	spool->unsent_bytes -= entry_at(spool, spool->n_sent)->size;
	if (spool->gap > 0)
		*place_at(spool, spool->n_sent) = *entry_at(spool, spool->n_sent);
	spool->n_sent++;
}

void
spool_add_sent(Spool *spool, VmqMsg *msg, const VmqGrant *grant)
{
	g_assert(spool_can_pass(spool, msg));
	append_new(spool, msg, grant);
	count_as_sent(spool);
	limit(spool);
}

uint64_t
spool_next_number(const Spool *spool)
{
	return spool->next_number;
}

/* No message from entry `i` on, or in the queue, has a lower number. */
static uint64_t
get_floor(const Spool *spool, unsigned i)
{
	uint64_t number = i < spool->n ? entry_at(spool, i)->number : spool->next_number;

	return spool_has_overflow(spool) ? MIN(number, spool->queue_floor) : number;
}

uint64_t
spool_oldest_number(const Spool *spool)
{
	return get_floor(spool, 0);
}

/* ---- the queue on disk ---- */

void
spool_set_queue(Spool *spool, VmqSinkQueue *queue)
{
	vmq_sink_queue_free(spool->queue);
	spool->queue = queue;
	spool->queue_floor = 1;
	if (spool_has_overflow(spool))
		spool->restored_end = MAX(spool->restored_end, spool->first_number);
}

const VmqSinkQueue *
spool_get_queue(const Spool *spool)
{
	return spool->queue;
}

bool
spool_has_overflow(const Spool *spool)
{
	return vmq_sink_queue_get_length(spool->queue) > 0;
}

void
spool_add_to_queue(Spool *spool, VmqMsg *msg, const VmqGrant *grant)
{
	if (!spool_has_overflow(spool)) {
		spool->queue_floor = spool->next_number;
		spool->debt = get_awaited_size(spool).bytes;
	}
	record_earlier(spool, spool->n);
	note_added(spool, msg);
	vmq_sink_queue_add(spool->queue, msg, grant, spool->next_number++);
}

/* Both the ring and `fetched` are sorted by number. No entry with a higher number has been sent. */
static void
merge(Spool *spool, const GArray *fetched)
{
	unsigned n_old = spool->n, n_new = fetched->len;

	while (spool->n + spool->gap + n_new > spool->room)
		grow(spool);
	spool->n += n_new;
	while (n_new > 0) {
		const Entry *last = &g_array_index(fetched, Entry, n_new - 1);
		Entry       *place = entry_at(spool, n_old + n_new - 1);

		if (n_old > spool->n_sent && entry_at(spool, n_old - 1)->number > last->number) {
			*place = *entry_at(spool, --n_old);
		} else {
			*place = *last;
			n_new--;
		}
	}
}

/* Moves the first messages of the queue into the ring, in one unit of the journal. */
static void
fetch(Spool *spool)
{
	g_autoptr(GArray) fetched = NULL;
	Entry entry = {.is_recorded = true, .is_fetched = true};

	while (spool->fetched_bytes < FETCHED_BYTES && spool_has_overflow(spool) &&
	       (entry.msg = vmq_sink_queue_take(spool->queue, &entry.number)) != NULL) {
		spool->queue_floor = entry.number + 1;
		if (entry.number <= spool->resumed) { /* it was sent just before a crash */
			vmq_msg_unref(entry.msg);
			continue;
		}
		vmq_sink_accept(spool->sink, entry.msg, NULL);
		vmq_sink_number(spool->sink, entry.msg, entry.number);
		entry.mark = needs_record(spool, entry.msg) ? vmq_journal_mark() : 0;
		entry.size = (uint32_t) size_of(entry.msg);
		count(spool, &entry, 1);
		spool->unsent_bytes += entry.size;
		if (fetched == NULL)
			fetched = g_array_new(FALSE, FALSE, sizeof(Entry));
		g_array_append_val(fetched, entry);
	}
	if (fetched != NULL)
		merge(spool, fetched);
}

/* ---- sending ---- */

VmqMsg *
spool_send(Spool *spool, uint64_t *number)
{
	fetch(spool);
	if (spool->n_sent == spool->n)
		return NULL;

	const Entry *entry = entry_at(spool, spool->n_sent);

	if (entry->number > get_floor(spool, spool->n_sent) || !vmq_journal_is_safe(entry->mark))
		return NULL;
	count_as_sent(spool);
	*number = entry->number;
	return entry->msg;
}

bool
spool_sends_qos0(const Spool *spool)
{
	return spool->n_sent < spool->n && is_expendable(entry_at(spool, spool->n_sent)) &&
	       entry_at(spool, spool->n_sent)->number == get_floor(spool, spool->n_sent);
}

bool
spool_has_sent(const Spool *spool, uint64_t *end)
{
	if (*end == 0)
		*end = spool->next_number;
	return get_floor(spool, spool->n_sent) >= *end;
}

static void
note_taken(Spool *spool, const Entry *entry)
{
	if (spool->n_marks == 0)
		spool->debt -= MIN(spool->debt, entry->size / 2);
}

/* The gap is closed only when that moves no more entries than were removed. */
void
spool_remove_last_sent(Spool *spool)
{
	note_taken(spool, entry_at(spool, spool->n_sent - 1));
	release(spool, spool->n_sent - 1);
	spool->n--;
	if (++spool->gap >= spool->n_sent)
		close_gap(spool);
}

/* ---- acknowledgements ---- */

static void
acknowledge(Spool *spool, uint64_t number)
{
	while (spool->n > 0 && entry_at(spool, 0)->number <= number) {
		note_taken(spool, entry_at(spool, 0));
		drop_first(spool);
		spool->n_acknowledged++;
	}
	if (number >= spool->last_dropped_sent)
		spool->n_dropped_sent = 0;
}

static uint64_t
last_sent(const Spool *spool)
{
	if (spool->n_sent > 0)
		return entry_at(spool, spool->n_sent - 1)->number;
	return spool_oldest_number(spool) - 1;
}

void
spool_acknowledge(Spool *spool, uint64_t number)
{
	if (number <= last_sent(spool))
		acknowledge(spool, number);
}

uint64_t
spool_resume(Spool *spool, uint64_t number)
{
	/* Before a restart, messages may have had numbers that the journal does not know. */
	bool     is_known = number <= last_sent(spool) || number < spool->first_number;
	uint64_t n_lost = is_known && spool->last_dropped_sent > number
	                          ? MIN(spool->last_dropped_sent - number, spool->n_dropped_sent)
	                          : 0;

	if (is_known) {
		acknowledge(spool, number);
		spool->resumed = number;
	}
	spool_forgive(spool);
	spool->last_dropped_sent = spool->n_dropped_sent = 0;
	close_gap(spool);
	spool->n_sent = 0;
	spool->unsent_bytes = spool->bytes;
	return n_lost;
}

uint64_t
spool_take_dropped(Spool *spool)
{
	uint64_t n = spool->n_dropped_sent;

	spool->n_dropped_sent = 0;
	return n;
}

void
spool_drop_sent(Spool *spool)
{
	spool_acknowledge(spool, last_sent(spool));
	spool->last_dropped_sent = spool->n_dropped_sent = 0;
}

void
spool_clear(Spool *spool)
{
	while (spool->n > 0)
		drop_first(spool);
}

/* ---- the journal ---- */

void
spool_number_from(Spool *spool, uint64_t number)
{
	spool->next_number = MAX(spool->next_number, number);
}

void
spool_keep(Spool *spool, VmqAddr sink, uint64_t first_number)
{
	spool->sink = sink;
	spool->first_number = first_number;
	spool_number_from(spool, first_number);
}

void
spool_restore(Spool *spool, VmqMsg *msg, uint64_t number)
{
	if (number != 0) {
		Entry *entry = append(spool, msg, number);

		entry->is_recorded = true;
		entry->mark = vmq_journal_mark(); /* the disk has it, but perhaps no copy does */
		spool->next_number = MAX(number + 1, spool->first_number);
	} else {
		record_place(spool, append(spool, msg, spool->next_number));
	}
	spool->restored_end = spool->next_number;
}

bool
spool_sends_restored(const Spool *spool)
{
	return get_floor(spool, spool->n_sent) < spool->restored_end;
}

bool
spool_has_restored(const Spool *spool)
{
	return spool_oldest_number(spool) < spool->restored_end;
}

VmqMsg *
spool_get_message(const Spool *spool, unsigned i, uint64_t *number)
{
	if (i >= spool->n)
		return NULL;

	const Entry *entry = entry_at(spool, i);

	*number = entry->is_recorded ? entry->number : 0;
	return entry->msg;
}

/* ---- */

void
spool_foreach(const Spool *spool, bool only_sent, SpoolFunc func, void *data)
{
	for (unsigned i = 0; i < (only_sent ? spool->n_sent : spool->n); i++) {
		const Entry *entry = entry_at(spool, i);

		func(entry->msg, entry->number, i < spool->n_sent, data);
	}
}

SpoolLoad *
spool_get_load(const Spool *spool)
{
	return g_atomic_rc_box_acquire(spool->load);
}

SpoolSize
spool_get_size(const Spool *spool)
{
	return spool_has_overflow(spool) ? (SpoolSize){0, spool->debt} : get_awaited_size(spool);
}

void
spool_forgive(Spool *spool)
{
	spool->debt = 0;
}

bool
spool_has_marks(const Spool *spool)
{
	return spool->n_marks > 0;
}

uint64_t
spool_get_passed(const Spool *spool)
{
	return spool_get_length(spool) > 0 ? spool->passed_bytes : 0;
}

size_t
spool_get_in_flight(const Spool *spool)
{
	return spool->bytes - spool->unsent_bytes;
}

unsigned
spool_get_length(const Spool *spool)
{
	return (unsigned) MIN(spool->n + vmq_sink_queue_get_length(spool->queue), UINT_MAX);
}

size_t
spool_get_expendable_bytes(const Spool *spool)
{
	return spool->expendable_bytes;
}

unsigned
spool_get_awaited(const Spool *spool)
{
	return spool_get_length(spool) - spool->n_expendable;
}

uint64_t
spool_get_unsent(const Spool *spool)
{
	return spool->unsent_bytes + vmq_sink_queue_get_bytes(spool->queue);
}

uint64_t
spool_get_acknowledged(const Spool *spool)
{
	return spool->n_acknowledged;
}

Spool *
spool_new(unsigned max_messages, size_t max_bytes)
{
	Spool *spool = g_new0(Spool, 1);

	spool->ring = g_new(Entry, FIRST_ROOM);
	spool->room = FIRST_ROOM;
	spool->load = g_atomic_rc_box_new0(SpoolLoad);
	spool->next_number = 1;
	spool->max_messages = max_messages;
	spool->max_bytes = max_bytes;
	spool->sink = VMQ_ADDR_NONE;
	return spool;
}

void
spool_lower_limit(Spool *spool, uint64_t max_bytes)
{
	spool->max_bytes = (size_t) MIN(spool->max_bytes, max_bytes);
}

void
spool_free(Spool *spool)
{
	if (spool == NULL)
		return;
	/* What the journal has stays there. */
	spool->sink = VMQ_ADDR_NONE;
	spool_clear(spool);
	vmq_sink_queue_free(spool->queue);
	g_atomic_rc_box_release(spool->load);
	g_free(spool->ring);
	g_free(spool);
}
