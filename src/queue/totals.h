/* SPDX-License-Identifier: Apache-2.0 */
/*
 * totals.h - the size of all queues of the node together
 *
 * Threads: any worker.
 */
#pragma once

#include "core/common/limits.h"

/*
 * Whether one more delivery of `bytes` would exceed the limits for all queues of the broker
 * together, max_queued_messages_total and max_queued_bytes_total. Each worker adds its changes to
 * the totals at the end of its turns, so that pushing needs no atomic operation. The changes of
 * other workers are therefore known one turn later.
 */
bool queue_is_total_exceeded(const Limits *limits, size_t bytes);

/* `n` and `bytes` count all queued messages, also on disk; `memory_bytes` only those in memory. */
typedef struct {
	uint64_t n, bytes, memory_bytes;
} QueueTotals;

QueueTotals queue_get_totals(void);

/* Takes queued messages out of the totals, or with negative numbers puts them back. */
void queue_exempt_from_totals(int64_t n, int64_t bytes);

/*
 * Queues report each change of their size here: totals_add() for messages in memory, and
 * totals_add_sealed() for those on disk. Only src/queue calls these.
 */
void totals_add(int64_t n, int64_t bytes);
void totals_add_sealed(int64_t n, int64_t bytes);

/* The part of the next totals_add() that concerns queues with less than QUEUE_SEAL_LEAST_BYTES in memory. */
void totals_add_short(int64_t n, int64_t bytes);
