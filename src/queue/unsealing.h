/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unsealing.h - takes the first segment of a queue back into memory, block by block
 *
 * One unit of the journal has the deliveries of a block and the new position in the segment. From then on
 * they are ordinary deliveries, whose rights and expiry are checked when they are sent.
 *
 * Threads: the worker of the owner.
 * Memory:  one read of VMQ_SEGMENT_READ_BYTES for each queue that is being sent.
 */
#pragma once

#include "queue/state.h"

void unsealing_ask(QueueState *state); /* for one more block; the queue has segments */
void unsealing_stop(QueueState *state);
