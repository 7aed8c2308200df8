/* SPDX-License-Identifier: Apache-2.0 */
/* queue.c - deliveries that wait */
#include "session/queue.h"

#include "run/worker.h"

#include <stdatomic.h>

/* ---- the totals of all queues ---- */

static _Atomic int64_t total_n, total_bytes, total_memory_bytes;

/* The changes that this worker has not yet added to the totals. */
static _Thread_local struct {
	TurnTask add;
	int64_t  n, bytes, sealed_bytes;
} pending;

static void
on_add_to_totals(TurnTask *task)
{
	(void) task;
	atomic_fetch_add_explicit(&total_n, pending.n, memory_order_relaxed);
	atomic_fetch_add_explicit(&total_bytes, pending.bytes, memory_order_relaxed);
	atomic_fetch_add_explicit(&total_memory_bytes, pending.bytes - pending.sealed_bytes,
	                          memory_order_relaxed);
	pending.n = pending.bytes = pending.sealed_bytes = 0;
}

static void
count(int64_t n, int64_t bytes)
{
	pending.n += n;
	pending.bytes += bytes;
	pending.add.run = on_add_to_totals;
	worker_at_turn_end(worker_here(), TURN_POST, &pending.add);
}

void
queue_count_sealed(int64_t n, int64_t bytes)
{
	count(n, bytes);
	pending.sealed_bytes += bytes;
}

QueueTotals
queue_get_totals(void)
{
	int64_t n = total_n + pending.n, bytes = total_bytes + pending.bytes;
	int64_t in_memory = total_memory_bytes + pending.bytes - pending.sealed_bytes;

	return (QueueTotals){(uint64_t) n, (uint64_t) bytes, (uint64_t) in_memory};
}

bool
queue_is_total_exceeded(const Limits *limits, size_t bytes)
{
	uint32_t max_n = limits->max_queued_messages_total;
	uint64_t max_bytes = limits->max_queued_bytes_total;

	return (max_n != 0 && queue_get_totals().n >= max_n) ||
	       (max_bytes != 0 && queue_get_totals().bytes + bytes > max_bytes);
}

/* ---- one queue ---- */

#define ROOM_LEAST 8

static Delivery *
at(const Queue *queue, uint32_t i)
{
	return &queue->ring[(queue->head + i) & (queue->room - 1)];
}

static void
grow(Queue *queue)
{
	uint32_t  room = MAX(ROOM_LEAST, queue->room * 2);
	Delivery *ring = g_new(Delivery, room);

	for (uint32_t i = 0; i < queue->n; i++)
		ring[i] = queue->ring[(queue->head + i) & (queue->room - 1)];
	g_free(queue->ring);
	queue->ring = ring;
	queue->room = room;
	queue->head = 0;
}

void
queue_push(Queue *queue, Delivery delivery)
{
	size_t bytes = delivery_bytes(&delivery);

	if (delivery.n_ids <= 1 && delivery.queued_s == 0)
		delivery.queued_s = (uint32_t) (vmq_now_ms() / 1000);
	if (G_UNLIKELY(bytes >= MSG_LARGE_BYTES))
		msg_list(delivery.msg);
	if (queue->n == queue->room)
		grow(queue);
	if (delivery.qos < 2 && queue->n > 0 && at(queue, queue->n - 1)->qos == 2)
		queue->is_mixed = true;
	queue->ring[(queue->head + queue->n++) & (queue->room - 1)] = delivery;
	queue->bytes += bytes;
	queue->n_qos0 += delivery.qos == 0;
	count(1, (int64_t) bytes);
}

bool
queue_pop(Queue *queue, Delivery *delivery)
{
	if (queue->n == 0)
		return false;
	*delivery = queue->ring[queue->head];

	size_t bytes = delivery_bytes(delivery);

	queue->head = (queue->head + 1) & (queue->room - 1);
	queue->bytes -= bytes;
	queue->n_qos0 -= delivery->qos == 0;
	count(-1, -(int64_t) bytes);
	if (--queue->n == 0) {
		g_clear_pointer(&queue->ring, g_free);
		queue->room = queue->head = 0;
		queue->is_mixed = queue->has_listed = false;
	}
	return true;
}

bool
queue_pop_last(Queue *queue, Delivery *delivery)
{
	if (queue->n > 0) { /* the last one becomes the first */
		queue->head = (queue->head - 1) & (queue->room - 1);
		*at(queue, 0) = *at(queue, queue->n);
	}
	return queue_pop(queue, delivery);
}

void
queue_pop_at(Queue *queue, uint32_t i, Delivery *delivery)
{
	Delivery wanted = *at(queue, i);
	bool     is_late = i > queue->n / 2;

	for (; is_late && i + 1 < queue->n; i++)
		*at(queue, i) = *at(queue, i + 1);
	for (; !is_late && i > 0; i--)
		*at(queue, i) = *at(queue, i - 1);
	*at(queue, i) = wanted;
	(is_late ? queue_pop_last : queue_pop)(queue, delivery);
}

uint32_t
queue_count_ahead(const Queue *queue)
{
	uint32_t low = 0, high = queue->n > 0 && at(queue, 0)->is_ahead ? queue->n : 0;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (at(queue, middle)->is_ahead)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

const Delivery *
queue_peek(const Queue *queue, uint32_t i)
{
	return at(queue, i);
}

static bool
has_at_most(const Delivery *delivery, uint8_t qos)
{
	return delivery->qos <= qos;
}

static bool
is_ahead(const Delivery *delivery, G_GNUC_UNUSED uint8_t qos)
{
	return delivery->is_ahead;
}

static void
partition(Queue *queue, bool (*is_first)(const Delivery *delivery, uint8_t qos), uint8_t qos)
{
	g_autofree Delivery *others = g_new(Delivery, queue->n);
	uint32_t             n_first = 0, n_others = 0;

	for (uint32_t i = 0; i < queue->n; i++)
		if (is_first(at(queue, i), qos))
			*at(queue, n_first++) = *at(queue, i);
		else
			others[n_others++] = *at(queue, i);
	for (uint32_t i = 0; i < n_others; i++)
		*at(queue, n_first + i) = others[i];
}

void
queue_put_ahead_first(Queue *queue)
{
	partition(queue, is_ahead, 0);
	queue->is_mixed = queue->n > 0;
}

void
queue_put_first(Queue *queue, uint8_t qos)
{
	partition(queue, has_at_most, qos);
	if (qos == 1)
		queue->is_mixed = false;
}

void
queue_advance_last(Queue *queue, uint32_t n, uint32_t n_ahead)
{
	g_assert(n + n_ahead <= queue->n);
	if (n == 0)
		return;

	g_autofree Delivery *last = g_new(Delivery, n);

	for (uint32_t i = 0; i < n; i++)
		last[i] = *at(queue, queue->n - n + i);
	queue->head = (queue->head - n) & (queue->room - 1);
	for (uint32_t i = 0; i < n_ahead; i++)
		*at(queue, i) = *at(queue, n + i);
	for (uint32_t i = 0; i < n; i++)
		*at(queue, n_ahead + i) = last[i];
	queue->is_mixed = true;
}

void
queue_clear(Queue *queue)
{
	Delivery delivery;

	while (queue_pop(queue, &delivery))
		delivery_clear(&delivery);
}
