/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unsealing.h - reads the oldest segment of a queue back into memory, block by block
 *
 * A *segment* is an immutable file that holds a part of a long message queue. A *delivery* is one
 * message for one receiver. The queue's *owner* is the session that contains it.
 *
 * The deliveries of a block and the new read position go into the journal (the write-ahead log)
 * atomically, so a crash neither loses nor repeats them. From then on they are ordinary deliveries,
 * whose access rights and expiry are checked when they are sent.
 *
 * Threads: the worker thread of the queue's owner.
 * Memory: one buffer of VMQ_SEGMENT_READ_BYTES for each queue that is being read.
 */
#pragma once

#include "queue/state.h"

/* Starts to load one more block in the background. The queue must have segments. */
void unsealing_ask(QueueState *state);

void unsealing_stop(QueueState *state);
