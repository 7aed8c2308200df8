/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealing.h - moves queues to disk when their memory is needed
 *
 * A *delivery* is one message for one receiver. To *seal* a queue is to move deliveries from memory
 * into a *segment*, an immutable file. This module measures each queue's memory, seals the queues
 * that cache.h chooses, and throttles publishers that are faster than the disk. A *broadcast* is a
 * message that many queues of the node wait for. The queue's *owner* is the session that contains
 * it.
 *
 * Threads: the worker thread of the queue's owner.
 */
#pragma once

#include "queue/state.h"

/* Returns whether the owner's queue may be sealed, and the node writes segments at present. */
bool sealing_is_possible(const QueueOwner *owner);

/* Returns whether a segment of this queue is being written, or is due to be written. */
bool sealing_is_running(const QueueState *state);

/* Measures the queue at the end of this turn of the event loop, and seals it if it is due. */
void sealing_review(QueueState *state);

/* Frees this thread's sealing state, after all its queues have been freed. */
void sealing_stop_worker(void);

/* Estimates the bytes of the broadcasts that the queue has in memory. */
uint64_t sealing_get_broadcast_bytes(const QueueState *state);

/* Estimates the queue's share of its broadcasts in memory: each is divided among its queues. */
uint64_t sealing_get_broadcast_share(const QueueState *state);

void sealing_note_added(QueueState *state, const Delivery *delivery);

/* Stops tracking a queue, as when it has become empty or its owner has moved to another node. */
void sealing_stop(QueueState *state);
