/* SPDX-License-Identifier: Apache-2.0 */
/* fair_queue.c - the order in which waiting messages get their turn */
#include "core/fair_queue.h"

/*
 * A clock goes on with each turn, so that new clients cannot keep the others waiting for ever. It does that so
 * many times slower than a busy client is served, or it would overtake that client.
 */
#define CLOCK_DIVISOR 4

static FairClass *
get_class(FairQueue *queue, uint32_t size)
{
	return &queue->classes[g_bit_storage(size) - 1];
}

static bool
is_empty(const FairClass *class)
{
	return class->entries == NULL || g_sequence_is_empty(class->entries);
}

static gint
compare(gconstpointer one, gconstpointer other, G_GNUC_UNUSED gpointer unused)
{
	const FairEntry *a = one, *b = other;

	if (a->start != b->start)
		return a->start < b->start ? -1 : 1;
	return (a->serial > b->serial) - (a->serial < b->serial);
}

void
fair_queue_put_back(FairQueue *queue, FairEntry *entry)
{
	FairClass *class = get_class(queue, entry->size);

	g_assert(entry->place == NULL);
	if (class->entries == NULL)
		class->entries = g_sequence_new(NULL);
	if (is_empty(class))
		class->served = MAX(class->served, queue->served);
	entry->place = g_sequence_insert_sorted(class->entries, entry, compare, NULL);
	queue->length++;
}

void
fair_queue_add(FairQueue *queue, FairEntry *entry, uint32_t size)
{
	const FairClass *class = get_class(queue, size);
	int64_t earliest = class->clock - size;
	bool    is_known = entry->size != 0 && get_class(queue, entry->size) == class;

	entry->start = is_known ? MAX(entry->start + entry->size, earliest) : earliest;
	entry->size = size;
	entry->serial = ++queue->last_serial;
	fair_queue_put_back(queue, entry);
}

FairEntry *
fair_queue_peek(const FairQueue *queue, uint32_t limit)
{
	FairEntry *best = NULL;
	uint64_t   best_end = UINT64_MAX;

	for (unsigned i = 0; i < FAIR_QUEUE_CLASSES && UINT64_C(2) << i <= limit; i++) {
		const FairClass *class = &queue->classes[i];

		if (is_empty(class))
			continue;

		FairEntry *first = g_sequence_get(g_sequence_get_begin_iter(class->entries));

		if (class->served + first->size < best_end) {
			best = first;
			best_end = class->served + first->size;
		}
	}
	return best;
}

void
fair_queue_remove(FairQueue *queue, FairEntry *entry, uint32_t n_bytes)
{
	FairClass *class = get_class(queue, entry->size);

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
