/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealing.h - weighs queues, seals those that cache.h chooses, and throttles publishers who are faster
 *
 * Threads: the worker of the owner.
 */
#pragma once

#include "queue/state.h"

/* As the functions for segments in queue.h. */
bool sealing_is_possible(const QueueOwner *owner);
bool sealing_is_running(const QueueState *state);
void sealing_review(QueueState *state);
void sealing_stop_worker(void);

/* Of what the queue has in memory, roughly; and its share of that. */
uint64_t sealing_get_broadcast_bytes(const QueueState *state);
uint64_t sealing_get_broadcast_share(const QueueState *state);

void sealing_note_added(QueueState *state, const Delivery *delivery);
void sealing_stop(QueueState *state); /* the queue is empty, or its owner leaves */
