/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealed.h - the list of a queue's segments; each change is written into the journal
 *
 * Threads: the worker of the owner.
 */
#pragma once

#include "journal/image.h"
#include "queue/state.h"
#include "queue/stuck.h"
#include "run/timer.h"

#include <vibemq/segment.h>

/* One segment of a queue, without what has been taken from it. */
typedef struct {
	VmqSegmentName name;
	uint32_t       offset;    /* of the next block */
	uint32_t       n_skipped; /* deliveries from there on that were taken or dropped */
	uint32_t       n;
	uint32_t own_id; /* the Subscription Identifier of all, or 0, plus 1; 0: as in the file */
	uint64_t       bytes; /* as delivery_bytes() */

	/* Like the times in the file, these are readings of the wall clock that sealed it. */
	int64_t oldest_ms;  /* when the journal got its first message */
	int64_t expires_ms; /* when all have expired; 0: never */
	int64_t shift_ms;   /* makes them steady times of this process (journal/steady.h) */

	bool has_qos0;
	bool is_private; /* see VmqSegmentOps */
	bool is_merged;  /* see SEGMENTS_MERGED */

	/* These are in no record; sealed_measure() renews them. */
	bool is_broadcast; /* other queues have the file, or their own copies of most of it */
	bool is_shared;    /* other queues have the file */
} Segment;

/* Only sealed.c changes it. */
typedef struct Sealed {
	QueueState *state;
	GQueue      segments; /* the oldest first; never empty */
	GHashTable *names;    /* a set of Segment.name */
	uint64_t    n, bytes;
	uint64_t    n_merged, merged_bytes;
	uint64_t    broadcast_bytes;
	uint32_t    n_with_qos0; /* segments */
	uint32_t    n_small;     /* likewise: small ones that are not shared */
	StuckQueue *stuck;       /* NULL: the first one can be read */
	Timer       expiry;      /* of the first one */
} Sealed;

static inline const Segment *
sealed_get_first(const QueueState *state)
{
	return state->sealed != NULL ? g_queue_peek_head(&state->sealed->segments) : NULL;
}

Segment sealed_read_record(const ImageRecord *stored);

/* Appends a copy, unless the queue has this name. `is_written`: the journal has it. */
void sealed_add(QueueState *state, const Segment *segment, bool is_written);

/* A delivery from block_next(). `group` is that of QueueOwner. */
Delivery sealed_make_delivery(const Segment *segment, Record message, const Record *receiver,
                              uint32_t group);

/* ---- for a queue that has segments ---- */

/* This is what is left of the first segment. It ends if that is nothing. */
void sealed_advance(QueueState *state, const Segment *rest);

/* Drops up to `most` deliveries of the first or the last segment unread. */
void sealed_drop(QueueState *state, bool is_oldest, uint32_t most, DropReason reason);

/* Returns the queue's share of its `broadcast_bytes`, of which each file counts once for the node. */
uint64_t sealed_measure(QueueState *state);

/* Why the first segment cannot be read, or NULL. Returns whether that is news. */
bool sealed_set_obstacle(QueueState *state, const char *why);

/* For queue_write_segments(), queue_leave(), queue_end() and queue_free(). */
void sealed_write_all(const QueueState *state);
void sealed_leave(QueueState *state);
void sealed_end(QueueState *state);
void sealed_free(QueueState *state);
