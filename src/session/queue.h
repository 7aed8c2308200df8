/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h - deliveries that wait until a client is connected, or acknowledges earlier ones
 *
 * Owner:   one session.        Threads: the session's worker only.
 * Memory:  takes the delivery on push, gives it away on pop.
 * Fails:   never. The session checks the limits before it pushes, and chooses the message to drop.
 */
#pragma once

#include "core/core.h"
#include "session/delivery.h"

typedef struct {
	Delivery *ring; /* `room` entries, a power of two; NULL while empty */
	uint32_t  head, n, room;
	uint32_t  n_qos0     : 28; /* deliveries with QoS 0 */
	uint32_t  has_segments    : 1; /* these two belong to sealed.c */
	uint32_t  has_sealed_qos0 : 1;
	uint32_t  is_mixed   : 1;  /* false: only QoS 2 is behind a delivery with QoS 2 */
	uint32_t  has_listed : 1;  /* for send_retained() in send.c; reset when it becomes empty */
	size_t    bytes;
} Queue;

static inline bool
queue_is_empty(const Queue *queue)
{
	return queue->n == 0 && !queue->has_segments;
}

static inline bool
queue_has_qos0(const Queue *queue)
{
	return queue->n_qos0 > 0 || queue->has_sealed_qos0;
}

void queue_clear(Queue *queue);
void queue_push(Queue *queue, Delivery delivery);
bool queue_pop(Queue *queue, Delivery *delivery); /* the oldest; false when empty */
void queue_pop_at(Queue *queue, uint32_t i, Delivery *delivery);
uint32_t queue_count_ahead(const Queue *queue);
bool queue_pop_last(Queue *queue, Delivery *delivery);

const Delivery *queue_peek(const Queue *queue, uint32_t i); /* counted from the oldest */

/* Moves all deliveries with at most this QoS before the others. Both kinds keep their order. */
void queue_put_first(Queue *queue, uint8_t qos);
void queue_put_ahead_first(Queue *queue); /* the same for Delivery.is_ahead */

/* Moves the last `n` deliveries behind the first `n_ahead`, at the cost of moving only these. */
void queue_advance_last(Queue *queue, uint32_t n, uint32_t n_ahead);

/*
 * Whether one more delivery of `bytes` would exceed the limits for all queues of the broker
 * together, max_queued_messages_total and max_queued_bytes_total. Each worker adds its changes to
 * the totals at the end of its turns, so that pushing needs no atomic operation. The changes of
 * other workers are therefore known one turn later.
 */
bool queue_is_total_exceeded(const Limits *limits, size_t bytes);

/* The first two include what is in segments. */
typedef struct {
	uint64_t n, bytes, memory_bytes;
} QueueTotals;

QueueTotals queue_get_totals(void);
void        queue_count_sealed(int64_t n, int64_t bytes); /* a change */
