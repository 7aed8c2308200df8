/* SPDX-License-Identifier: Apache-2.0 */
/* sealed.c - the list of a queue's segments, and its records */
#include "session/sealed.h"

#include "base/container.h"
#include "core/durable.h"
#include "journal/steady.h"
#include "run/worker.h"
#include "segment/file.h"
#include "segment/store.h"
#include "session/stuck.h"

/* It exists while the queue has segments. */
struct Sealed {
	Session    *session;
	GQueue      segments;
	GHashTable *names; /* a set of Segment.name */
	uint64_t    n, bytes;
	uint64_t    n_merged, merged_bytes;
	uint32_t    n_with_qos0; /* segments */
	StuckQueue *stuck;
	Timer       expiry; /* of the first segment */
};

uint64_t
sealed_count(const Session *session)
{
	return session->queue.has_segments ? session->rare->sealed->n : 0;
}

uint64_t
sealed_bytes(const Session *session)
{
	return session->queue.has_segments ? session->rare->sealed->bytes : 0;
}

void
sealed_measure_merged(const Session *session, uint64_t *n, uint64_t *bytes)
{
	*n = session->queue.has_segments ? session->rare->sealed->n_merged : 0;
	*bytes = session->queue.has_segments ? session->rare->sealed->merged_bytes : 0;
}

const GList *
sealed_list(const Session *session)
{
	return session->queue.has_segments ? session->rare->sealed->segments.head : NULL;
}

const char *
sealed_get_obstacle(const Session *session)
{
	const StuckQueue *stuck = session->queue.has_segments ? session->rare->sealed->stuck : NULL;

	return stuck != NULL ? stuck->why : NULL;
}

void
sealed_set_obstacle(Session *session, const char *why)
{
	if (g_strcmp0(why, sealed_get_obstacle(session)) == 0)
		return;
	g_clear_pointer(&session->rare->sealed->stuck, stuck_remove);
	if (why != NULL)
		session->rare->sealed->stuck = stuck_add(session->owner.client_id, why);
}

/* ---- records ---- */

static void
write_segment(Session *session, const Segment *segment)
{
	int64_t steady_ms = segment->oldest_ms + segment->shift_ms;

	if (!session->is_durable)
		return;
	journal_write(&(Record){.type = RECORD_SEGMENT,
	                        .session = record_addr(session->addr),
	                        .key = {segment->name.bytes, sizeof(segment->name)},
	                        .offset = segment->offset,
	                        .id = segment->n_skipped,
	                        .count = segment->n,
	                        .size = segment->bytes,
	                        .stamp = (uint64_t) segment->oldest_ms,
	                        .message = (uint64_t) segment->expires_ms,
	                        .time_ms = steady_ms != 0 ? (uint64_t) steady_ms : 1,
	                        .qos = !segment->has_qos0,
	                        .flags = segment->is_merged ? RECORD_MERGED : 0});
	session->unit = journal_unit();
}

static Segment
read_segment(const ImageRecord *stored)
{
	Record  record = image_read(stored);
	Segment segment = {.offset = (uint32_t) record.offset,
	                   .n_skipped = (uint32_t) record.id,
	                   .n = (uint32_t) record.count,
	                   .bytes = record.size,
	                   .oldest_ms = (int64_t) record.stamp,
	                   .expires_ms = (int64_t) record.message,
	                   .shift_ms = (int64_t) (record.time_ms - record.stamp),
	                   .has_qos0 = record.qos == 0,
	                   .is_merged = record.flags & RECORD_MERGED};

	memcpy(&segment.name, record.key.data, sizeof(segment.name));
	return segment;
}

void
sealed_write_all(Session *session)
{
	for (const GList *link = sealed_list(session); link != NULL; link = link->next)
		write_segment(session, link->data);
}

Delivery
sealed_make_delivery(const Segment *segment, Record message, const Record *receiver, uint32_t group)
{
	if (message.time_ms != 0)
		message.time_ms = (message.time_ms + (uint64_t) segment->shift_ms) | 1;

	g_autoptr(VmqMsg) msg = durable_make(0, &message);
	Delivery delivery = session_read_receiver(msg, receiver, group);
	int64_t  queued_ms = segment->oldest_ms + segment->shift_ms - steady_ahead_ms();

	msg->last_group = router_last_group(core.router); /* as in durable_release() */
	if (delivery.n_ids <= 1)
		delivery.queued_s = (uint32_t) MAX(queued_ms / 1000, 1);
	return delivery;
}

/* ---- the list ---- */

static void
on_expiry(Timer *timer)
{
	Session *session = container_of(timer, Sealed, expiry)->session;

	vmq_counter_add(core.counters.dropped_expired, (int64_t) sealed_drop_oldest(session));
}

static void
watch_first(Sealed *sealed)
{
	const Segment *first = sealed->segments.head->data;

	g_clear_pointer(&sealed->stuck, stuck_remove);
	if (first->expires_ms == 0 || sealed->session->left != NULL)
		worker_stop_timer(worker_here(), &sealed->expiry);
	else
		worker_set_timer(worker_here(), &sealed->expiry,
		                 first->expires_ms + first->shift_ms - steady_ahead_ms());
}

/* `sign` is 1 or -1. */
static void
count(Sealed *sealed, const Segment *segment, int64_t sign)
{
	sealed->n += (uint64_t) sign * segment->n;
	sealed->bytes += (uint64_t) sign * segment->bytes;
	queue_count_sealed(sign * segment->n, sign * (int64_t) segment->bytes);
	vmq_counter_add(core.counters.sealed, sign * segment->n);
	vmq_counter_add(core.counters.sealed_bytes, sign * (int64_t) segment->bytes);
	if (segment->is_merged) {
		sealed->n_merged += (uint64_t) sign * segment->n;
		sealed->merged_bytes += (uint64_t) sign * segment->bytes;
	}
	sealed->n_with_qos0 += (uint32_t) sign * segment->has_qos0;
	sealed->session->queue.has_sealed_qos0 = sealed->n_with_qos0 > 0;
}

static bool
append(Session *session, const Segment *given)
{
	Sealed *sealed = session->rare->sealed;

	if (sealed == NULL) {
		sealed = session_change_rare(session)->sealed = g_new(Sealed, 1);
		*sealed = (Sealed){session, .names = g_hash_table_new(segment_name_hash, segment_name_equal),
		                   .expiry.func = on_expiry};
		session->queue.has_segments = true;
	}
	if (g_hash_table_contains(sealed->names, &given->name))
		return false;

	Segment *segment = g_memdup2(given, sizeof(*given));

	g_hash_table_add(sealed->names, &segment->name);
	g_queue_push_tail(&sealed->segments, segment);
	count(sealed, segment, 1);
	segment_use(&segment->name);
	if (sealed->segments.length == 1)
		watch_first(sealed);
	return true;
}

void
sealed_add(Session *session, const Segment *segment)
{
	if (append(session, segment))
		write_segment(session, segment);
	session_wake(session);
}

void
sealed_restore(Session *session, const ImageSession *stored)
{
	for (const GList *link = stored->segments.head; link != NULL; link = link->next) {
		Segment segment = read_segment(link->data);

		append(session, &segment);
	}
}

void
sealed_take_over(Session *session, const ImageSession *stored)
{
	for (const GList *link = stored->segments.head; link != NULL; link = link->next) {
		Segment segment = read_segment(link->data);

		segment.is_merged |= session->merge == MERGE_SUBSCRIBED || session_is_keeper(session);
		keeper_make_durable(session);
		keeper_note_removal(session, 0, UINT64_MAX);
		sealed_add(session, &segment);
	}
}

void
sealed_free(Session *session)
{
	Sealed *sealed = session->rare->sealed;

	if (sealed == NULL)
		return;
	worker_stop_timer(worker_here(), &sealed->expiry);
	queue_count_sealed(-(int64_t) sealed->n, -(int64_t) sealed->bytes);
	g_hash_table_unref(sealed->names);
	g_queue_clear_full(&sealed->segments, g_free);
	g_clear_pointer(&sealed->stuck, stuck_remove);
	vmq_counter_add(core.counters.sealed, -(int64_t) sealed->n);
	vmq_counter_add(core.counters.sealed_bytes, -(int64_t) sealed->bytes);
	g_clear_pointer(&session_change_rare(session)->sealed, g_free);
	session->queue.has_segments = session->queue.has_sealed_qos0 = false;
}

static uint64_t
drop(Session *session, bool is_first)
{
	Sealed *sealed = session->rare->sealed;

	if (sealed == NULL)
		return 0;

	g_autofree Segment *segment =
		is_first ? g_queue_pop_head(&sealed->segments) : g_queue_pop_tail(&sealed->segments);
	uint64_t n = segment->n;

	keeper_note_removal(session, 0, n);
	g_hash_table_remove(sealed->names, &segment->name);
	count(sealed, segment, -1);
	segment->n = 0;
	write_segment(session, segment);
	segment_release(&segment->name, segment->is_private);
	if (sealed->segments.length == 0)
		sealed_free(session);
	else if (is_first)
		watch_first(sealed);
	session_wake(session);
	return n;
}

uint64_t
sealed_drop_oldest(Session *session)
{
	return drop(session, true);
}

uint64_t
sealed_drop_newest(Session *session)
{
	return drop(session, false);
}

uint64_t
sealed_drop_one(Session *session, bool is_oldest)
{
	Sealed  *sealed = session->rare->sealed;
	Segment *segment = (is_oldest ? sealed->segments.head : sealed->segments.tail)->data;
	uint64_t bytes = segment->bytes / segment->n;

	count(sealed, segment, -1);
	segment->n--;
	segment->n_skipped += is_oldest;
	segment->bytes -= bytes;
	count(sealed, segment, 1);
	if (segment->n > 0)
		write_segment(session, segment);
	else
		drop(session, is_oldest);
	return MAX(bytes, 1);
}

uint64_t
sealed_drop_all(Session *session)
{
	uint64_t n = 0;

	while (session->queue.has_segments)
		n += drop(session, false);
	return n;
}

void
sealed_advance(Session *session, const Segment *rest)
{
	Sealed  *sealed = session->rare->sealed;
	Segment *first = sealed->segments.head->data;

	g_assert(segment_name_equal(&first->name, &rest->name));
	count(sealed, first, -1);
	*first = *rest;
	count(sealed, first, 1);
	if (first->n > 0)
		write_segment(session, first);
	else
		drop(session, true);
}

void
sealed_leave(Session *session)
{
	for (const GList *link = sealed_list(session); link != NULL; link = link->next)
		((Segment *) link->data)->is_private = false;
	if (sealed_list(session) != NULL)
		watch_first(session->rare->sealed);
}
