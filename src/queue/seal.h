/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seal.h - one segment while it is being written
 *
 * A *delivery* is one message for one receiver. A *seal* moves a run of a queue's deliveries (a
 * *piece*) from memory into a *segment*, an immutable file. The deliveries stay in the queue, and
 * can be sent, until the file is stored. Then one atomic write to the journal replaces those that
 * are left with the file's name. If another queue has stored the same messages already, that
 * happens at once.
 *
 * A *filler* is a piece so short that it shares its file with those of other queues (sharing.h).
 *
 * Threads: the queue's worker thread, except for seal_pack(). A seal may outlive its queue.
 */
#pragma once

#include "queue/sealed.h"
#include "queue/sharing.h"

typedef struct {
	const QueueOps *ops;
	VmqAddr         addr;
	PieceKind       kind;
	Segment         segment;

	/* These are copies of the queue's deliveries, followed by the fillers of other queues. */
	GArray *deliveries;

	/* This has, for each delivery, the offset of its block in `file`. */
	uint32_t *offsets;

	/* This names the shared subscription group, or is NULL for a client's queue. */
	char *group;

	GBytes *file;
} Seal;

/*
 * Begins a seal for the queue's next piece, which sharing_plan() chooses. Returns NULL if another
 * queue is still writing a file with that piece; the caller then waits for it.
 */
Seal *seal_new(const QueueState *state, uint64_t most_bytes);

/*
 * Adds a filler of the queue `other` to a seal of kind PIECE_FILLER, and returns the bytes added.
 * `*n_steps` limits the search, and is reduced by the number of deliveries examined.
 */
uint64_t seal_add_filler(Seal *seal, const QueueState *other, uint64_t most_bytes,
                         uint32_t *n_steps);

void seal_free(void *data);

/* Compresses a Seal's deliveries into `file`. This is slow, so it runs on a background thread. */
void seal_pack(void *data);

/*
 * Replaces the deliveries in the queue with the stored segment. Returns false if the queue has
 * changed so much meanwhile that the file is of no use.
 */
bool seal_replace(Seal *seal, QueueState *state);
