/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst_memory.h - how much memory the bursts of all subscribers take together (burst.h)
 *
 * A large message counts once, however many subscribers wait for it.
 *
 * Threads: any worker.
 */
#pragma once

#include "queue/delivery.h"
#include "queue/totals.h"

/* What one delivery counts for in limits.max_burst_bytes, beside its message. */
#define BURST_ENTRY_BYTES 64

/* limits.max_burst_bytes, or less on a node with little memory. */
uint64_t burst_memory_get_limit(void);
uint64_t burst_memory_get_used(void);

/* Whether half of the memory is in use, while a reader of receipts needs some because its queue is full. */
bool burst_memory_is_short_for_outcomes(void);

/* What the delivery takes if no other subscriber waits for its message. */
uint64_t burst_memory_weigh(const Delivery *delivery);

/* Returns false, and takes nothing, if more than `most` would be used. The caller keeps the message alive. */
bool burst_memory_take(const Delivery *delivery, uint64_t most);
void burst_memory_give_back(const Delivery *delivery);

/* A queue has got a delivery beyond its limits (1), or has one less (-1). */
void burst_memory_count_queued(int sign, const Delivery *delivery);

/* queue_get_totals() without those deliveries. */
QueueTotals burst_memory_get_other_queued(void);
