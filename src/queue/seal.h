/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seal.h - one segment in the making
 *
 * Its deliveries stay in the queue, and can be sent, until the file is safe. Then one unit of the journal
 * replaces those that are left with its name. A file that another queue has written is safe from the start.
 *
 * Threads: the worker of the owner, except seal_pack(). A seal may outlast its queue.
 */
#pragma once

#include "queue/sealed.h"
#include "queue/sharing.h"

typedef struct {
	const QueueOps *ops;
	VmqAddr         addr;
	PieceKind       kind;
	Segment         segment;
	GArray         *deliveries; /* those of `segment`, and then the fillers of other queues */
	uint32_t       *offsets;    /* of their blocks in `file` */
	char           *group; /* NULL: the queue is a client's */
	GBytes         *file;
} Seal;

/* For the piece that sharing_plan() chooses. NULL: that is PIECE_COMING. */
Seal *seal_new(const QueueState *state, uint64_t most_bytes);

/* For a PIECE_FILLER, as sharing_add_filler(). Returns the bytes that it has added. */
uint64_t seal_add_filler(Seal *seal, const QueueState *other, uint64_t most_bytes,
                         uint32_t *n_steps);

void  seal_free(void *data);
void  seal_pack(void *data); /* makes `file`; not on a worker */

/* Returns false if the queue has changed so that the file is of no use. */
bool seal_replace(Seal *seal, QueueState *state);
