/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seat.h - how many messages of shared groups a member can take now
 *
 * The member offers its room. Whoever chooses it takes a place, which is given back when the message
 * has arrived, and the member has lowered its offer. A session has one seat for all its groups, as
 * they share its window. Another node has one for each group. A member without a seat takes everything.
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
} SeatKey;

/* What a member must have left to be chosen. */
typedef enum {
	NEED_IDLE, /* the fields of VmqGroupRoom */
	NEED_FREE,
	NEED_BYTES,
	NEED_NOTHING,
} SeatNeed;

typedef struct {
	SeatKey          key;
	uint32_t         name; /* a hash that is the same on all nodes */
	_Atomic uint32_t n_idle, n_free, bytes;
	_Atomic uint32_t n_coming, bytes_coming;
	atomic_bool      is_awaited[NEED_NOTHING]; /* somebody has found no such room */
	atomic_bool      is_rechecked;             /* see wake_groups() in dispatch.c */
	Lock             lock;
	GQueue           parked[NEED_NOTHING]; /* of a session: see pool.h */
} Seat;

static inline uint32_t
seat_less(uint32_t all, uint32_t part)
{
	return all - MIN(all, part);
}

static inline uint32_t
seat_left_after(Seat *seat, SeatNeed need, uint32_t n_coming)
{
	uint32_t bytes_coming = seat->bytes_coming;

	if (need != NEED_NOTHING && bytes_coming >= seat->bytes)
		return 0;
	if (need >= NEED_BYTES)
		return 1;
	return seat_less(need == NEED_IDLE ? seat->n_idle : seat->n_free, n_coming);
}

/* The number of messages. After 0, the member's next offer sees `is_awaited`. */
static inline uint32_t
seat_left(Seat *seat, SeatNeed need)
{
	uint32_t n = seat_left_after(seat, need, seat->n_coming);

	if (n > 0)
		return n;
	seat->is_awaited[need] = true;
	return seat_left_after(seat, need, seat->n_coming);
}

/* Whether it has room now for which somebody waits. */
static inline bool
seat_has_awaited(Seat *seat, SeatNeed need)
{
	return seat->is_awaited[need] && seat_left_after(seat, need, seat->n_coming) > 0;
}

static inline bool
seat_take(Seat *seat, SeatNeed need, uint32_t bytes)
{
	while (seat_left(seat, need) > 0) {
		uint32_t n = seat->n_coming;

		if (seat_left_after(seat, need, n) > 0 &&
		    atomic_compare_exchange_weak(&seat->n_coming, &n, n + 1)) {
			seat->bytes_coming += bytes;
			return true;
		}
	}
	return false;
}

/* The place may be one of an earlier seat of the member, so nothing falls below 0. */
static inline void
seat_lower(_Atomic uint32_t *coming, uint32_t by)
{
	uint32_t n = *coming;

	while (!atomic_compare_exchange_weak(coming, &n, seat_less(n, by)))
		;
}

static inline void
seat_give_back(Seat *seat, uint32_t bytes)
{
	seat_lower(&seat->bytes_coming, bytes);
	seat_lower(&seat->n_coming, 1);
}
