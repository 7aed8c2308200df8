/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealing.h - turns the deliveries behind the segments of a queue into one more segment
 *
 * The deliveries stay in the queue, and can be sent, until the file is safe. Then one unit of the journal
 * replaces those that are left with its name. If the queue has changed in another way, the file is removed.
 *
 * Threads: the worker of the owner.
 */
#pragma once

#include "queue/state.h"

/* As the functions for segments in queue.h. */
bool sealing_is_possible(const QueueOwner *owner);
bool sealing_is_running(const QueueState *state);
bool sealing_has_failed(const QueueState *state);
void sealing_begin_if_due(QueueState *state);
bool sealing_begin_now(QueueState *state);

void sealing_stop(QueueState *state); /* the queue is empty, or its owner leaves */
