/* SPDX-License-Identifier: Apache-2.0 */
/* gate_queue.c - the order in which waiting messages get their turn */
#include "core/flow/gate_queue.h"

/*
 * A clock goes on with each turn, so that new clients cannot keep the others waiting for ever. It does that so
 * many times slower than a busy client is served, or it would overtake that client.
 */
#define CLOCK_DIVISOR 4

static GateClass *
get_class(GateQueue *queue, uint32_t size)
{
	return &queue->classes[g_bit_storage(size) - 1];
}

static bool
is_empty(const GateClass *class)
{
	return class->entries == NULL || g_sequence_is_empty(class->entries);
}

static gint
compare(gconstpointer one, gconstpointer other, G_GNUC_UNUSED gpointer unused)
{
	const GateEntry *a = one, *b = other;

	if (a->start != b->start)
		return a->start < b->start ? -1 : 1;
	return (a->serial > b->serial) - (a->serial < b->serial);
}

void
gate_queue_put_back(GateQueue *queue, GateEntry *entry)
{
	GateClass *class = get_class(queue, entry->size);

	g_assert(entry->place == NULL);
	if (class->entries == NULL)
		class->entries = g_sequence_new(NULL);
	if (is_empty(class))
		class->served = MAX(class->served, queue->served);
	entry->place = g_sequence_insert_sorted(class->entries, entry, compare, NULL);
	queue->length++;
}

void
gate_queue_add(GateQueue *queue, GateEntry *entry, uint32_t size)
{
	const GateClass *class = get_class(queue, size);
	int64_t earliest = class->clock - size;
	bool    is_known = entry->size != 0 && get_class(queue, entry->size) == class;

	entry->start = is_known ? MAX(entry->start + entry->size, earliest) : earliest;
	entry->size = size;
	entry->serial = ++queue->last_serial;
	gate_queue_put_back(queue, entry);
}

GateEntry *
gate_queue_peek(const GateQueue *queue, uint32_t limit)
{
	GateEntry *best = NULL;
	uint64_t   best_end = UINT64_MAX;

	for (unsigned i = 0; i < GATE_QUEUE_CLASSES && UINT64_C(2) << i <= limit; i++) {
		const GateClass *class = &queue->classes[i];

		if (is_empty(class))
			continue;

		GateEntry *first = g_sequence_get(g_sequence_get_begin_iter(class->entries));

		if (class->served + first->size < best_end) {
			best = first;
			best_end = class->served + first->size;
		}
	}
	return best;
}

void
gate_queue_remove(GateQueue *queue, GateEntry *entry, uint32_t n_bytes)
{
	GateClass *class = get_class(queue, entry->size);

	if (n_bytes > 0) {
		queue->served = MAX(queue->served, class->served);
		class->served += n_bytes;
		class->clock =
			MAX(class->clock, entry->start) + 1 +
			n_bytes / CLOCK_DIVISOR / (uint32_t) g_sequence_get_length(class->entries);
	}
	g_sequence_remove(g_steal_pointer(&entry->place));
	queue->length--;
}
