/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sharing.h - lets many queues share one segment, so that a broadcast is on disk only once
 *
 * A *delivery* is one message for one receiver. To *seal* a queue is to move deliveries from memory
 * into a *segment*, an immutable file. A *broadcast* is a message that many queues of the node wait
 * for.
 *
 * A queue is sealed in *pieces*: runs of deliveries that go into one file. A piece ends where a
 * long run of broadcasts begins or ends. The first queue writes such a run, and the file is
 * *listed*: a node-wide table records which messages it has. The other queues *join* the file: they
 * write nothing, and refer to the range that they have in common with it. A queue can refer to only
 * one range of each file, because the journal identifies its segments by name.
 *
 * A *filler* is a short piece of a queue's own messages before a run of broadcasts. The fillers of
 * many queues are packed into one file, to avoid many tiny files.
 *
 * The table is a cache of limited size, and holds no reference to a message. If it has forgotten a
 * file, the next queue writes those messages again.
 *
 * Threads: any worker thread; sharing_drop() on any thread.
 */
#pragma once

#include "queue/resident.h"

#include <vibemq/segment.h>

/* A message with at least this many references counts as a broadcast. */
#define SHARING_LEAST_REFS 4

/* Estimates how many queues wait for a broadcast. Returns 1 for other messages. */
unsigned sharing_count_queues(const VmqMsg *msg);

/* ---- who holds a segment file ---- */

/*
 * Each queue that has a segment, and each write in progress, *holds* the file. A listed file can be
 * joined until its last holder drops it. So call sharing_drop() before segment_release(), which may
 * delete the file.
 */
void     sharing_hold(const VmqSegmentName *name);
void     sharing_drop(const VmqSegmentName *name);
unsigned sharing_count_holders(const VmqSegmentName *name);

/* ---- pieces ---- */

/*
 * Returns whether a delivery may be sealed. It may not if its place is before a segment, or if
 * an interrupted move of the session has yet to decide on it. A message of a shared subscription is
 * sealed only in the group's own queue, as a member must be able to return it at once.
 */
static inline bool
seal_accepts(const Delivery *delivery, bool is_of_group)
{
	return !delivery->is_ahead && !delivery->is_pinned && !delivery->is_undecided &&
	       (!delivery->is_shared || (is_of_group && delivery->lag != DELIVERY_UNPLACED));
}

/* A Tail is the read-only view of a queue from which pieces are chosen. */
typedef struct {
	const Resident *resident;
	GHashTable     *names; /* This is the set of the queue's segment names, or NULL. */
	bool            is_of_group;
} Tail;

typedef enum {
	PIECE_OWN,       /* The piece needs a new file, for this queue alone. */
	PIECE_FILLER,    /* The piece needs a new file, which can take other queues' fillers. */
	PIECE_BROADCAST, /* The piece needs a new file, which other queues will join. */
	PIECE_COMING,    /* Another queue is still writing a file with it, so this one waits. */
	PIECE_WRITTEN,   /* The piece is in a file that is stored already. */
} PieceKind;

typedef struct {
	PieceKind kind;

	/* The piece has the sealable deliveries in memory from index `first` to before `end`. */
	uint32_t first, end;

	uint64_t bytes, broadcast_bytes;

	/* This locates the piece in its file. Segment in sealed.h explains the fields. */
	struct {
		VmqSegmentName name;
		uint32_t       offset, n_skipped, own_id;
		int64_t        shift_ms;
	} place;
} Piece;

/*
 * Chooses the next piece to seal. The queue must have a sealable delivery. A piece for a new file
 * ends with the delivery that reaches `most_bytes`, and gets `shift_ms` as its clock offset. Except
 * for PIECE_COMING, the caller then holds the file `place.name`, and must drop it later.
 */
Piece sharing_plan(const Tail *tail, uint64_t most_bytes, int64_t shift_ms);

/*
 * Finds the queue's first filler that is in no file yet, and lists it at the end of the new filler
 * file `name`. `*n_steps` limits the search, and is reduced by the number of deliveries examined.
 * Returns false if no filler was added.
 */
bool sharing_add_filler(const VmqSegmentName *name, const Tail *tail, uint64_t most_bytes,
                        uint32_t *n_steps, Piece *filler);

/*
 * Reports that a listed file is stored, so that other queues can join it. `offsets` has the block
 * offset of each delivery. Pass NULL if the write has failed; the table then forgets the file.
 */
void sharing_finish(const VmqSegmentName *name, const uint32_t *offsets);
