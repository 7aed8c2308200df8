/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sharing.h - lets many queues name one segment, so that a broadcast is on disk once
 *
 * A *broadcast* is a message that many queues of the node wait for. A tail goes to disk in *pieces*, and is cut
 * where a long run of broadcasts begins or ends. The first queue writes such a run, and the file is *listed*:
 * a table says where it has which message. The other queues *join* it, each with the range that it has in common
 * with the file. The journal knows a queue's segments by name, so a queue can have only one range of each file.
 *
 * The table is a cache of limited size, and holds no message. A file that it has forgotten is written again.
 *
 * Threads: any worker; sharing_drop() on any thread.
 */
#pragma once

#include "queue/resident.h"

#include <vibemq/segment.h>

/* From so many references on, a message is a broadcast. */
#define SHARING_LEAST_REFS 4

/* The number of queues that seem to wait for a broadcast; 1 for any other message. */
unsigned sharing_count_queues(const VmqMsg *msg);

/* ---- how many queues and seals of this node have a segment ---- */

/* A listed file can be joined until the last one drops it, which must precede its segment_release(). */
void     sharing_hold(const VmqSegmentName *name);
void     sharing_drop(const VmqSegmentName *name);
unsigned sharing_count_holders(const VmqSegmentName *name);

/* ---- pieces ---- */

/* A member must be able to give the messages of its groups back at once. */
static inline bool
seal_accepts(const Delivery *delivery, bool is_of_group)
{
	return !delivery->is_ahead && !delivery->is_undecided &&
	       (!delivery->is_shared || is_of_group);
}

/* What this file needs to know of a queue. */
typedef struct {
	const Resident *resident;
	GHashTable     *names; /* of its segments; NULL: it has none */
	bool            is_of_group;
} Tail;

typedef enum {
	PIECE_OWN,    /* it needs a file */
	PIECE_FILLER, /* likewise, but a broadcast has cut it so short that others fit beside it */
	PIECE_BROADCAST, /* it needs a file, which others will join */
	PIECE_COMING,    /* it is in a file that is being written */
	PIECE_WRITTEN,   /* it is in a file that is safe */
} PieceKind;

typedef struct {
	PieceKind kind;
	uint32_t  first, end; /* it has the sealable deliveries between these indexes in memory */
	uint64_t  bytes, broadcast_bytes;

	/* Its place in the file, as in Segment. */
	struct {
		VmqSegmentName name;
		uint32_t       offset, n_skipped, own_id;
		int64_t        shift_ms;
	} place;
} Piece;

/*
 * Chooses the next piece of a queue that has a sealable delivery; its last delivery may exceed `most_bytes`. Unless
 * it is PIECE_COMING, the caller then holds its file, whose name is in `place`. A new one has this `shift_ms`.
 */
Piece sharing_plan(const Tail *tail, uint64_t most_bytes, int64_t shift_ms);

/*
 * Adds the queue's first filler that is in no file yet to the file of another filler, behind what that has.
 * Each delivery that it looks at takes one of `n_steps`. Returns false if it finds none.
 */
bool sharing_add_filler(const VmqSegmentName *name, const Tail *tail, uint64_t most_bytes,
                        uint32_t *n_steps, Piece *filler);

/* A listed file is safe, with each delivery in the block at this offset; NULL: it has failed. */
void sharing_finish(const VmqSegmentName *name, const uint32_t *offsets);
