/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_copy.c - reads the deliveries that the segments of a queue had at one moment */
#include "session/sealed_copy.h"

#include "segment/cursor.h"
#include "segment/store.h"
#include "session/sealed.h"

/* Its owner has one reference, and a read in progress another one. */
struct SealedCopy {
	char         *client_id;
	uint32_t      group;
	GQueue        segments; /* of Segment; `n` counts down */
	SegmentCursor cursor;   /* in the first one */
	bool          is_waiting;
	char         *failure;
};

static void
begin_segment(SealedCopy *copy)
{
	const Segment *first = g_queue_peek_head(&copy->segments);

	segment_cursor_clear(&copy->cursor);
	if (first != NULL)
		copy->cursor = (SegmentCursor){first->name, first->offset, first->n_skipped};
}

/* The release of the queue says whether the name is private. */
static void
end_segment(SealedCopy *copy)
{
	g_autofree Segment *first = g_queue_pop_head(&copy->segments);

	segment_release(&first->name, true);
	begin_segment(copy);
}

SealedCopy *
sealed_copy_new(const Session *session)
{
	if (sealed_list(session) == NULL)
		return NULL;

	SealedCopy *copy = g_atomic_rc_box_new0(SealedCopy);

	copy->client_id = g_strdup(session->owner.client_id);
	copy->group = keeper_get_group(session);
	for (const GList *link = sealed_list(session); link != NULL; link = link->next) {
		const Segment *segment = link->data;

		segment_use(&segment->name);
		g_queue_push_tail(&copy->segments, g_memdup2(segment, sizeof(*segment)));
	}
	begin_segment(copy);
	return copy;
}

static void
clear(void *data)
{
	SealedCopy *copy = data;

	while (!sealed_copy_has_ended(copy))
		end_segment(copy);
	g_free(copy->client_id);
	g_free(copy->failure);
}

static void
unref(void *copy)
{
	g_atomic_rc_box_release_full(copy, clear);
}

void
sealed_copy_free(SealedCopy *copy)
{
	if (copy != NULL)
		unref(copy);
}

static void
fail(SealedCopy *copy, VmqSegmentResult result, const char *why)
{
	const Segment   *first = g_queue_peek_head(&copy->segments);
	SegmentText      name = segment_name_print(&first->name);
	g_autofree char *client = g_strescape(copy->client_id, NULL);
	bool             is_lost = result == VMQ_SEGMENT_MISSING || result == VMQ_SEGMENT_DAMAGED;

	copy->failure = g_strdup_printf(
		"%u messages for \"%s\" cannot be read from segment %s: %s. %s", first->n, client,
		name.text, why != NULL ? why : "no disk gives it",
		is_lost ? "Put a good copy of the file back, let the client take its other "
			  "messages, or purge its queue"
			: "Try again when that is mended");
}

static void
on_read(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	SealedCopy *copy = data;

	copy->is_waiting = false;
	if (result == VMQ_SEGMENT_OK)
		segment_cursor_feed(&copy->cursor, blocks);
	else
		fail(copy, result, why);
	unref(copy);
}

bool
sealed_copy_next(SealedCopy *copy, Delivery *delivery)
{
	Segment *first = g_queue_peek_head(&copy->segments);
	Record   message, receiver;

	if (first == NULL || copy->is_waiting || copy->failure != NULL)
		return false;
	switch (segment_cursor_next(&copy->cursor, &message, &receiver)) {
	case CURSOR_DELIVERY:
		*delivery = sealed_make_delivery(first, message, &receiver, copy->group);
		if (--first->n == 0)
			end_segment(copy);
		return true;
	case CURSOR_HUNGRY:
		copy->is_waiting = true;
		segment_read(&first->name, copy->cursor.offset, on_read,
		             g_atomic_rc_box_acquire(copy), unref);
		break;
	case CURSOR_END:
	case CURSOR_MALFORMED:
		fail(copy, VMQ_SEGMENT_DAMAGED, "it is malformed");
		break;
	}
	return false;
}

bool
sealed_copy_is_waiting(const SealedCopy *copy)
{
	return copy->is_waiting;
}

bool
sealed_copy_has_ended(const SealedCopy *copy)
{
	return copy->segments.length == 0;
}

const char *
sealed_copy_get_failure(const SealedCopy *copy)
{
	return copy->failure;
}
