/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.h - the connected members of a shared group on this node, and which of them may have room
 *
 * A member that is found without room is *parked*: its group skips it, and joins the line of groups that wait
 * at the member's capacity. When the member has room again, the groups leave that line one by one. So a job costs
 * the same however many members are busy, and an acknowledgement however many groups wait.
 *
 * A member that is behind is *passed over* while its group has another one that takes jobs. The group then joins one
 * more line at the capacity, which is emptied from time to time, so that it looks at the member again.
 *
 * Owner:   the group. With all fields 0 it is empty.
 * Threads: any worker with the router's read lock; pool_add() and pool_remove() need the write lock.
 */
#pragma once

#include "route/capacity.h"
#include "route/matches.h"

typedef struct Pool Pool;

typedef struct {
	MemberKey       key;
	Pool           *pool;
	MemberCapacity *capacity; /* NULL: it takes everything */
	Match           grant;
	uint32_t        index; /* in the pool */
	uint32_t        name;  /* for the strategies with a key */

	/* With the lock of the capacity. */
	CapacityNeed parked_for; /* NEED_NOTHING: it is not parked */
	GList        link, passed_link;
	atomic_bool  is_passed_over;
} PoolMember;

struct Pool {
	PoolMember **members;
	uint32_t     n, n_allocated;

	/* One bit for each member that may have such room: [index / 64][NEED_IDLE or NEED_FREE]. */
	_Atomic uint64_t (*ready)[NEED_FREE + 1];
};

/* The caller owns the member. Removing one changes the index of the last one. */
void pool_add(Pool *pool, PoolMember *member);
void pool_remove(PoolMember *member);
void pool_clear(Pool *pool);

/* The first index from `from` on whose member may have such room; pool->n if there is none. */
uint32_t pool_next(const Pool *pool, CapacityNeed need, uint32_t from);

/* A member with QoS 0 has no window. */
static inline CapacityNeed
pool_adapt_need(const PoolMember *member, CapacityNeed need)
{
	return member->grant.qos == 0 ? MAX(need, NEED_BYTES) : need;
}

/* As capacity_left(), for a member that has a capacity. It is parked if the result is 0. */
uint32_t pool_count_room(PoolMember *member, CapacityNeed need);

/* The pool that has waited longest for room which the capacity has now. It waits no more. NULL: none. */
Pool *pool_unpark(MemberCapacity *capacity);

/* Returns false, and does nothing, if the member has caught up meanwhile. */
bool pool_pass_over(PoolMember *member);

/* Returns the pools that have passed the member over since the last call. The caller frees the list. */
GSList *pool_recall(MemberCapacity *capacity);
