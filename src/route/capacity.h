/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.h - how many messages of shared groups a member can take now
 *
 * The member offers its room. Whoever chooses it takes a place, which is given back when the message
 * has arrived, and the member has lowered its offer. A session has one capacity for all its groups, as
 * they share its window. Another node has one for each group. A member without a capacity takes everything.
 *
 * Owner:   the router.
 * Threads: the member's worker offers; any worker with the router's read lock takes and gives back.
 */
#pragma once

#include "run/lock.h"

#include <vibemq/group.h>

#include <stdatomic.h>

typedef struct {
	uint64_t sink;  /* match_key() */
	uint32_t group; /* 0: all groups of the sink */
} MemberKey;

/* What a member must have left to be chosen. */
typedef enum {
	NEED_IDLE, /* the fields of VmqGroupRoom */
	NEED_FREE,
	NEED_BYTES,
	NEED_NOTHING,
} CapacityNeed;

typedef struct {
	MemberKey        key;
	uint32_t         name; /* a hash that is the same on all nodes */
	_Atomic uint32_t n_idle, n_free, bytes;
	_Atomic uint32_t n_coming, bytes_coming;
	_Atomic uint32_t n_in_flight; /* of a session */
	_Atomic uint32_t max_packet;  /* Maximum Packet Size, of a node the highest one; 0: none */
	atomic_bool      is_awaited[NEED_NOTHING]; /* somebody has found no such room */
	atomic_bool      is_rechecked;             /* see wake_groups() in dispatch.c */
	atomic_bool      has_had_jobs;             /* another node, from this one */
	atomic_bool      is_behind;                /* a session that has a burst to read first */
	Lock             lock;
	GQueue           parked[NEED_NOTHING], passed_over; /* of a session: see pool.h */
} MemberCapacity;

static inline uint32_t
minus_or_zero(uint32_t all, uint32_t part)
{
	return all - MIN(all, part);
}

static inline uint32_t
capacity_left_after(MemberCapacity *capacity, CapacityNeed need, uint32_t n_coming)
{
	uint32_t bytes_coming = capacity->bytes_coming;

	if (need != NEED_NOTHING && bytes_coming >= capacity->bytes)
		return 0;
	if (need >= NEED_BYTES)
		return 1;
	return minus_or_zero(need == NEED_IDLE ? capacity->n_idle : capacity->n_free, n_coming);
}

/* The number of messages. After 0, the member's next offer sees `is_awaited`. */
static inline uint32_t
capacity_left(MemberCapacity *capacity, CapacityNeed need)
{
	uint32_t n = capacity_left_after(capacity, need, capacity->n_coming);

	if (n > 0)
		return n;
	capacity->is_awaited[need] = true;
	return capacity_left_after(capacity, need, capacity->n_coming);
}

/* Whether it has room now for which somebody waits. */
static inline bool
capacity_has_awaited(MemberCapacity *capacity, CapacityNeed need)
{
	return capacity->is_awaited[need] &&
	       capacity_left_after(capacity, need, capacity->n_coming) > 0;
}

static inline bool
capacity_take(MemberCapacity *capacity, CapacityNeed need, uint32_t bytes)
{
	while (capacity_left(capacity, need) > 0) {
		uint32_t n = capacity->n_coming;

		if (capacity_left_after(capacity, need, n) > 0 &&
		    atomic_compare_exchange_weak(&capacity->n_coming, &n, n + 1)) {
			capacity->bytes_coming += bytes;
			return true;
		}
	}
	return false;
}

/* The place may have been taken before the member rejoined, so nothing falls below 0. */
static inline void
capacity_lower(_Atomic uint32_t *coming, uint32_t by)
{
	uint32_t n = *coming;

	while (!atomic_compare_exchange_weak(coming, &n, minus_or_zero(n, by)))
		;
}

static inline void
capacity_give_back(MemberCapacity *capacity, uint32_t bytes)
{
	capacity_lower(&capacity->bytes_coming, bytes);
	capacity_lower(&capacity->n_coming, 1);
}
