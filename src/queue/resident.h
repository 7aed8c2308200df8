/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resident.h - the deliveries of a queue that are in memory: three rings, which queue.h draws
 *
 * An index counts through all three. The first `n_unchecked` deliveries are those of queue_recheck_all(). If the
 * order changes while any is unchecked, all are.
 *
 * Owner:   the queue. With all fields 0 it is empty, and an empty one has no memory.
 */
#pragma once

#include "queue/delivery.h"

typedef enum { PART_FRONT, PART_AHEAD, PART_TAIL, N_PARTS } Part;

/* Removals in the middle leave one gap, which follows them, so that a pass through the ring takes linear time. */
typedef struct {
	Delivery *items; /* `room` of them, a power of two */
	uint32_t  head, n, room;
	uint32_t  gap_at, gap; /* `gap` items before the index `gap_at` are unused */
} Ring;

typedef struct {
	Ring     parts[N_PARTS];
	uint32_t n, n_by_qos[3], n_unchecked;
	uint64_t bytes;
} Resident;

static inline uint32_t
resident_count_before_tail(const Resident *resident)
{
	return resident->n - resident->parts[PART_TAIL].n;
}

Delivery *resident_at(const Resident *resident, uint32_t i);
void      resident_push(Resident *resident, Part part, const Delivery *delivery); /* takes it */
void      resident_remove(Resident *resident, uint32_t i, Delivery *delivery);

/* Removes the first `most` that pass the test, which all do if it is NULL. Returns them as an array of Delivery. */
GArray *resident_extract(Resident *resident, bool (*test)(void *data, Delivery *delivery),
                         void *data, uint32_t most);

void resident_put_first(Resident *resident, uint8_t qos);

/* Empties PART_FRONT into the beginnings of the other two, by `is_ahead`: the journal has only these two. */
void resident_dissolve_front(Resident *resident);
