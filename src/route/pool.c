/* SPDX-License-Identifier: Apache-2.0 */
/* pool.c - the connected members of a shared group on this node, and which of them may have room */
#include "route/pool.h"

#define WORD_BITS 64

/* A member without free room is not idle either. */
static void
mark(Pool *pool, uint32_t index, CapacityNeed parked_for)
{
	uint64_t bit = UINT64_C(1) << index % WORD_BITS;

	for (CapacityNeed need = NEED_IDLE; need <= NEED_FREE; need++)
		if (parked_for == NEED_NOTHING || parked_for < need)
			pool->ready[index / WORD_BITS][need] |= bit;
		else
			pool->ready[index / WORD_BITS][need] &= ~bit;
}

static void
set_parked(PoolMember *member, CapacityNeed need)
{
	if (member->parked_for != NEED_NOTHING)
		g_queue_unlink(&member->capacity->parked[member->parked_for], &member->link);
	if (need != NEED_NOTHING)
		g_queue_push_tail_link(&member->capacity->parked[need], &member->link);
	member->parked_for = need;
	mark(member->pool, member->index, need);
}

void
pool_add(Pool *pool, PoolMember *member)
{
	if (pool->n == pool->n_allocated) {
		pool->n_allocated = MAX(2 * pool->n, 1);
		pool->members = g_renew(PoolMember *, pool->members, pool->n_allocated);
		pool->ready = g_realloc_n((void *) pool->ready, pool->n_allocated / WORD_BITS + 1,
		                          sizeof(*pool->ready));
	}
	if (pool->n % WORD_BITS == 0)
		memset((void *) pool->ready[pool->n / WORD_BITS], 0, sizeof(*pool->ready));
	member->pool = pool;
	member->index = pool->n++;
	member->link.data = member->passed_link.data = member;
	member->parked_for = NEED_NOTHING;
	pool->members[member->index] = member;
	mark(pool, member->index, NEED_NOTHING);
}

void
pool_remove(PoolMember *member)
{
	Pool       *pool = member->pool;
	PoolMember *last = pool->members[--pool->n];

	set_parked(member, NEED_NOTHING);
	if (member->is_passed_over)
		g_queue_unlink(&member->capacity->passed_over, &member->passed_link);
	last->index = member->index;
	pool->members[last->index] = last;
	mark(pool, last->index, last->parked_for);
	if (pool->n == 0)
		pool_clear(pool);
}

void
pool_clear(Pool *pool)
{
	g_free(pool->members);
	g_free((void *) pool->ready);
	*pool = (Pool){0};
}

uint32_t
pool_next(const Pool *pool, CapacityNeed need, uint32_t from)
{
	while (need != NEED_NOTHING && from < pool->n) {
		uint64_t bits = pool->ready[from / WORD_BITS][need] >> from % WORD_BITS;

		if (bits != 0)
			return MIN(from + (uint32_t) __builtin_ctzll(bits), pool->n);
		from += WORD_BITS - from % WORD_BITS;
	}
	return MIN(from, pool->n);
}

uint32_t
pool_count_room(PoolMember *member, CapacityNeed need)
{
	MemberCapacity *capacity = member->capacity;
	uint32_t        n;

	need = pool_adapt_need(member, need);
	n = capacity_left_after(capacity, need, capacity->n_coming);
	if (n > 0)
		return n;
	lock_take(&capacity->lock);
	n = capacity_left(capacity, need);
	if (n == 0 && (member->parked_for == NEED_NOTHING || member->parked_for < need))
		set_parked(member, need);
	lock_release(&capacity->lock);
	return n;
}

/* Groups that have found no room at all come before those that have only found the member busy. */
Pool *
pool_unpark(MemberCapacity *capacity)
{
	static const CapacityNeed needs[] = {NEED_BYTES, NEED_FREE, NEED_IDLE};
	PoolMember               *member = NULL;

	for (unsigned i = 0; i < G_N_ELEMENTS(needs) && member == NULL; i++) {
		if (!capacity_has_awaited(capacity, needs[i]))
			continue;
		lock_take(&capacity->lock);
		member = g_queue_peek_head(&capacity->parked[needs[i]]);
		if (member != NULL)
			set_parked(member, NEED_NOTHING);
		capacity->is_awaited[needs[i]] = capacity->parked[needs[i]].length > 0;
		lock_release(&capacity->lock);
	}
	return member != NULL ? member->pool : NULL;
}

bool
pool_pass_over(PoolMember *member)
{
	MemberCapacity *capacity = member->capacity;

	if (member->is_passed_over)
		return true;
	lock_take(&capacity->lock);

	bool is_behind = capacity->is_behind;

	if (is_behind && !atomic_exchange(&member->is_passed_over, true))
		g_queue_push_tail_link(&capacity->passed_over, &member->passed_link);
	lock_release(&capacity->lock);
	return is_behind;
}

GSList *
pool_recall(MemberCapacity *capacity)
{
	GSList *pools = NULL;

	lock_take(&capacity->lock);
	while (capacity->passed_over.length > 0) {
		PoolMember *member = g_queue_pop_tail_link(&capacity->passed_over)->data;

		member->is_passed_over = false;
		pools = g_slist_prepend(pools, member->pool);
	}
	lock_release(&capacity->lock);
	return pools;
}
