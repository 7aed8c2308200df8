/* SPDX-License-Identifier: Apache-2.0 */
/* peek.c - reads the first messages of a queue, and leaves them there */
#include "session/peek.h"

#include "segment/cursor.h"
#include "segment/store.h"
#include "session/sealed.h"
#include "session/session_priv.h"

/* A message in memory, or else a segment. */
typedef struct {
	VmqMsg *msg;
	uint8_t qos;
	Segment rest;
} Part;

/* A read that is under way has a reference. */
struct Peek {
	GArray       *parts;
	unsigned      next;
	SegmentCursor cursor; /* in the part `next` */
	bool          is_reading;
	char         *failure;
};

/* Returns how many more messages are wanted. */
static unsigned
add_messages(Peek *peek, const Queue *queue, uint32_t first, uint32_t end, unsigned n)
{
	for (uint32_t i = first; i < end && n > 0; i++, n--) {
		const Delivery *delivery = queue_peek(queue, i);
		Part            part = {.msg = vmq_msg_ref(delivery->msg), .qos = delivery->qos};

		g_array_append_val(peek->parts, part);
	}
	return n;
}

Peek *
peek_new(const Session *session, unsigned n_most)
{
	const Queue *queue = &session->queue;
	Peek        *peek = g_atomic_rc_box_new0(Peek);
	uint32_t     n_ahead = 0;

	while (n_ahead < MIN(queue->n, n_most) && queue_peek(queue, n_ahead)->is_ahead)
		n_ahead++;
	peek->parts = g_array_new(FALSE, FALSE, sizeof(Part));
	n_most = add_messages(peek, queue, 0, n_ahead, n_most);
	for (const GList *link = sealed_list(session); link != NULL && n_most > 0;
	     link = link->next) {
		Part part = {.rest = *(const Segment *) link->data};

		part.rest.n = MIN(part.rest.n, n_most);
		n_most -= part.rest.n;
		g_array_append_val(peek->parts, part);
	}
	add_messages(peek, queue, n_ahead, queue->n, n_most);
	return peek;
}

static void
clear(void *data)
{
	Peek *peek = data;

	for (unsigned i = 0; i < peek->parts->len; i++)
		g_clear_pointer(&g_array_index(peek->parts, Part, i).msg, vmq_msg_unref);
	g_array_unref(peek->parts);
	segment_cursor_clear(&peek->cursor);
	g_free(peek->failure);
}

static void
release(void *peek)
{
	g_atomic_rc_box_release_full(peek, clear);
}

void
peek_free(Peek *peek)
{
	release(peek);
}

static void
fail(Peek *peek, const char *why)
{
	peek->failure = g_strdup_printf("segment %s cannot be read: %s",
	                                segment_name_print(&peek->cursor.name).text, why);
}

static void
on_read(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	Peek *peek = data;

	if (result == VMQ_SEGMENT_OK)
		segment_cursor_feed(&peek->cursor, blocks);
	else
		fail(peek, why != NULL ? why : "it is damaged, or has just been delivered");
	peek->is_reading = false;
	release(peek);
}

static PeekResult
next_sealed(Peek *peek, Segment *rest, Peeked *message)
{
	SegmentCursor *cursor = &peek->cursor;
	Record         content, receiver;

	if (memcmp(&cursor->name, &rest->name, sizeof(rest->name)) != 0) {
		segment_cursor_clear(cursor);
		*cursor = (SegmentCursor){
			.name = rest->name, .offset = rest->offset, .n_skipped = rest->n_skipped};
	}
	switch (segment_cursor_next(cursor, &content, &receiver)) {
	case CURSOR_DELIVERY:
		*message = (Peeked){content.topic, content.properties, content.payload,
		                    (uint8_t) receiver.qos, true};
		rest->n--;
		return PEEK_FOUND;
	case CURSOR_HUNGRY:
		peek->is_reading = true;
		segment_read(&cursor->name, cursor->offset, on_read, g_atomic_rc_box_acquire(peek),
		             release);
		return PEEK_WAITS;
	default:
		fail(peek, "it is malformed");
		return PEEK_FAILED;
	}
}

PeekResult
peek_next(Peek *peek, Peeked *message)
{
	if (peek->is_reading)
		return PEEK_WAITS;
	if (peek->failure != NULL)
		return PEEK_FAILED;
	while (peek->next < peek->parts->len) {
		Part *part = &g_array_index(peek->parts, Part, peek->next);

		if (part->rest.n > 0)
			return next_sealed(peek, &part->rest, message);
		peek->next++;
		if (part->msg != NULL) {
			*message = (Peeked){msg_topic(part->msg), msg_properties(part->msg),
			                    msg_payload(part->msg), part->qos, false};
			return PEEK_FOUND;
		}
	}
	return PEEK_ENDED;
}

const char *
peek_get_failure(const Peek *peek)
{
	return peek->failure;
}
