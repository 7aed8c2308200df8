/* SPDX-License-Identifier: Apache-2.0 */
/* dedup.c - gives a session that arrives the messages that other sessions here wait for, too */
#include "session/moves/dedup.h"

#include "core/message/intern.h"
#include "core/storage/durable.h"
#include "session/moves/loan.h"

/*
 * Each part costs a pass over what the session has in memory. A part pays for so many deliveries, and for one
 * more with so many of its bytes. Otherwise its copies are cheap beside that queue, and it shares nothing.
 */
#define FREE_DELIVERIES    256
#define BYTES_PER_DELIVERY 4

/* A message that so few queues wait for is not worth the hashing, unless it is large. */
#define FEW_QUEUES 8

Dedup
dedup_begin(const Session *session, const ImageSession *part)
{
	uint64_t bytes = 0;

	if (session == NULL)
		return (Dedup){0};
	for (const GList *link = part->waiting.head; link != NULL; link = link->next)
		bytes += msg_bytes(((const ImageDelivery *) link->data)->message->object);
	if (queue_size_in_memory(&session->queue).n + session->window.n >
	    FREE_DELIVERIES + bytes / BYTES_PER_DELIVERY)
		return (Dedup){0};
	return (Dedup){.session = session, .occurrences = g_hash_table_new(NULL, NULL)};
}

void
dedup_end(Dedup *dedup)
{
	g_clear_pointer(&dedup->own, g_hash_table_unref);
	g_clear_pointer(&dedup->occurrences, g_hash_table_unref);
}

static bool
is_own(Dedup *dedup, const VmqMsg *msg)
{
	const Session  *session = dedup->session;
	const Delivery *queued;
	uint32_t        i = 0;

	if (dedup->own == NULL) {
		dedup->own = g_hash_table_new(NULL, NULL);
		for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
			g_hash_table_add(dedup->own, flight->delivery.msg);
		for (i = 0; (queued = queue_peek_in_memory(&session->queue, i)) != NULL; i++)
			g_hash_table_add(dedup->own, queued->msg);
	}
	return g_hash_table_contains(dedup->own, msg);
}

/* Then the journal may have a delivery of it for this session, which is not in the queue yet. */
static bool
may_come_from_router(const Session *session, const VmqMsg *msg, InternSource source)
{
	return source == INTERN_ROUTED &&
	       (session->move == NULL || msg->name >= session->move->arrived);
}

/* A new reference; NULL: there is none, and `key` is free. */
static VmqMsg *
find_equal(Dedup *dedup, const VmqMsg *content, InternKey *key)
{
	InternSource source;
	VmqMsg      *msg;

	while ((msg = intern_find(*key, &source)) != NULL &&
	       (may_come_from_router(dedup->session, msg, source) || is_own(dedup, msg) ||
	        !intern_is_equal(msg, content))) {
		vmq_msg_unref(msg);
		key->occurrence++;
	}
	return msg;
}

/*
 * The journal forgets a message with its last delivery. Only one on this worker proves that it still has the
 * content, because the units of other workers may overtake ours.
 */
static bool
follows_written_use(const Session *session, const VmqMsg *msg)
{
	InternUse      use = {session->addr, (uint32_t) queue_size_in_memory(&session->queue).n};
	InternUse      before = intern_swap_use(msg, use);
	const Session *other =
		vmq_addr_is_none(before.session) ? NULL : session_find_at(before.session);
	const Delivery *delivery =
		other != NULL ? queue_peek_in_memory(&other->queue, before.index) : NULL;

	const InFlight *flight;

	for (uint32_t i = 0; other != NULL && (delivery == NULL || delivery->msg != msg) &&
	                     other->window.n <= FREE_DELIVERIES &&
	                     (flight = window_next(&other->window, &i)) != NULL;)
		delivery = &flight->delivery;
	return delivery != NULL && delivery->msg == msg && delivery->is_written;
}

/* A new reference. `is_spare`: nothing else uses `content`, so it can enter the table itself. */
static VmqMsg *
find_or_add(Dedup *dedup, VmqMsg *content, bool is_spare)
{
	InternKey key = intern_get_key(content);
	gpointer  hash = GUINT_TO_POINTER(key.hash);
	VmqMsg   *msg;

	key.occurrence = GPOINTER_TO_UINT(g_hash_table_lookup(dedup->occurrences, hash));
	while ((msg = find_equal(dedup, content, &key)) == NULL) {
		msg = is_spare ? vmq_msg_ref(content) : durable_duplicate(content);
		if (intern_add(key, msg))
			break;
		vmq_msg_unref(msg); /* another worker was faster */
	}
	g_hash_table_insert(dedup->occurrences, hash, GUINT_TO_POINTER(key.occurrence + 1));
	return msg;
}

VmqMsg *
dedup_resolve(Dedup *dedup, const ImageDelivery *stored)
{
	g_autoptr(VmqMsg) content = loan_resolve(stored->message);

	if (content == NULL)
		return NULL;

	bool is_lent = content != stored->message->object;

	/* A message for a member may go back to its group, which reads more of it than the content. */
	if (dedup->session == NULL || !intern_accepts(content) ||
	    image_read(stored->record).flags & RECORD_SHARED)
		return is_lent ? durable_duplicate(content) : vmq_msg_ref(content);

	/* A reference in a backup has named the very message to be queued (journal/backup.h). */
	VmqMsg *msg = image_read(stored->record).key.data != NULL
	                      ? vmq_msg_ref(content)
	                      : find_or_add(dedup, content, !is_lent && stored->message->refs == 1);

	if (journal_is_open() && msg->name != 0 &&
	    (follows_written_use(dedup->session, msg) ||
	     (is_lent && msg == content && loans_are_written())))
		durable_copy(msg); /* then its content is not written again */
	return msg;
}

void
dedup_share(const Session *session, Delivery *delivery)
{
	if (delivery->is_shared || !intern_accepts(delivery->msg) ||
	    session->window.n > FREE_DELIVERIES ||
	    queue_size_in_memory(&session->queue).n >
	            FREE_DELIVERIES + msg_bytes(delivery->msg) / BYTES_PER_DELIVERY)
		return;

	Dedup dedup = {.session = session, .occurrences = g_hash_table_new(NULL, NULL)};
	g_autoptr(VmqMsg) content = delivery->msg;

	delivery->msg = find_or_add(&dedup, content, true);
	delivery->is_placed = true;
	if (delivery->qos > 0 && follows_written_use(session, delivery->msg))
		durable_copy(delivery->msg);
	dedup_end(&dedup);
}

void
dedup_offer(VmqMsg *msg, unsigned n_queues)
{
	if (core.node_id != NULL && (n_queues > FEW_QUEUES || msg->payload_size >= MSG_LARGE_BYTES))
		intern_offer(msg);
}
