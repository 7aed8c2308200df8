/* SPDX-License-Identifier: Apache-2.0 */
/* choice.c - finds the connected member of a shared group that gets a job now */
#include "route/choice.h"

/* For keys, a node with more members counts as one with so many. */
#define MOST_WEIGHT 256

static Seat *
find_seat(Choice *choice, const Match *member)
{
	choice->n_steps++;
	return choice_find_seat(choice->seats, member->addr,
	                        member->flags & VMQ_GRANT_RELAY ? choice->group : 0);
}

static bool
try_member(Choice *choice, const Match *member, SeatNeed need)
{
	Seat *seat = find_seat(choice, member);

	if (member->qos == 0) /* it has no window */
		need = MAX(need, NEED_BYTES);
	choice->chosen = *member;
	return seat == NULL || (choice->takes_place ? seat_take(seat, need, choice->job->bytes)
	                                            : seat_left(seat, need) > 0);
}

static bool
try_node(Choice *choice, const Match *node, SeatNeed need)
{
	if (members_count_on(node, true) == 0 || !try_member(choice, node, need))
		return false;
	choice->chosen.id = choice->chosen.n_ids = 0;
	return true;
}

/* ---- in turn ---- */

static bool
try_here(Choice *choice, SeatNeed need)
{
	const GrantList *list = &choice->members->connected;
	unsigned         turn = choice->members->next;

	for (uint32_t i = 0; choice->here && i < list->n; i++) {
		if (try_member(choice, grants_at(list, (turn + i) % list->n), need)) {
			choice->members->next += i + 1;
			return true;
		}
	}
	return false;
}

/* Each node has as many turns as members. `n_here` are those of this node. */
static bool
try_nodes(Choice *choice, SeatNeed need, uint32_t n_here)
{
	const GrantList *nodes = &choice->members->nodes;
	uint64_t         n = choice->elsewhere ? members_count_elsewhere(choice->members, true) : 0;

	if (n == 0)
		return n_here > 0 && try_here(choice, need);

	uint64_t left = choice->members->next_node % (n + n_here);
	uint32_t first = 0;

	for (; first < nodes->n && left >= members_count_on(grants_at(nodes, first), true); first++)
		left -= members_count_on(grants_at(nodes, first), true);
	for (uint32_t i = 0; i <= nodes->n; i++) {
		uint32_t at = (first + i) % (nodes->n + 1);

		if (at < nodes->n ? try_node(choice, grants_at(nodes, at), need)
		                  : n_here > 0 && try_here(choice, need)) {
			choice->members->next_node++;
			return true;
		}
	}
	return false;
}

static bool
try_all(Choice *choice, SeatNeed need)
{
	/* Such a job stays unless a member elsewhere is idle: busy nodes would pass it round. */
	if (choice->job->is_forwarded && choice->here)
		return try_here(choice, need) || (need == NEED_IDLE && try_nodes(choice, need, 0));
	if (choice->strategy == GROUP_ROUND_ROBIN)
		return try_nodes(choice, need, choice->members->connected.n);
	return try_here(choice, need) || try_nodes(choice, need, 0);
}

/* ---- by a key ---- */

uint32_t
choice_hash(VmqBytes name)
{
	uint32_t hash = 2166136261u; /* FNV-1a */

	for (size_t i = 0; i < name.size; i++)
		hash = (hash ^ name.data[i]) * 16777619u;
	return hash;
}

/* The highest score wins (rendezvous hashing), so most keys stay when a member comes or goes. */
static uint64_t
score(uint32_t key, uint32_t name, uint32_t weight)
{
	uint64_t best = 0;

	for (uint32_t i = 1; i <= MIN(weight, MOST_WEIGHT); i++) {
		uint64_t x = ((uint64_t) key << 32 | name) + i * UINT64_C(0x9e3779b97f4a7c15);

		x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9); /* SplitMix64 */
		x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
		best = MAX(best, (x ^ x >> 31) | 1);
	}
	return best;
}

/* NULL: none has a higher score than `best`. */
static const Match *
find_owner(Choice *choice, const GrantList *list, uint32_t key, uint64_t best)
{
	const Match *owner = NULL;

	for (uint32_t i = 0; i < list->n; i++) {
		const Match *member = grants_at(list, i);
		const Seat  *seat = find_seat(choice, member);
		uint32_t     weight =
                        list == &choice->members->nodes ? members_count_on(member, true) : 1;
		uint64_t own = score(key, seat != NULL ? seat->name : member->addr.slot, weight);

		if (own > best) {
			best = own;
			owner = member;
		}
	}
	return owner;
}

/*
 * A job goes to its member, and may wait there, as soon as any member has room. So a backlog stays in
 * the group's queue while all are busy, and one that hangs holds up only its own keys.
 */
static bool
try_owner(Choice *choice, uint32_t key)
{
	const Members *members = choice->members;
	Choice         any = *choice;
	const Match   *node = NULL;

	any.takes_place = false;
	if (choice->takes_place && !try_here(&any, NEED_FREE) && !try_nodes(&any, NEED_FREE, 0))
		return false;
	if (choice->elsewhere)
		node = find_owner(
			choice, &members->nodes, key,
			score(key, choice->own_name, choice->here * members->connected.n));
	if (node != NULL)
		return try_node(choice, node, choice->takes_place ? NEED_BYTES : NEED_NOTHING);
	return choice->here &&
	       try_member(choice, find_owner(choice, &members->connected, key, 0), NEED_NOTHING);
}

bool
choice_make(Choice *choice)
{
	choice->here &= choice->members->connected.n > 0;
	/* The member that has refused it has room, and would get it again and again. */
	if (choice->job->is_refused)
		return try_nodes(choice, NEED_NOTHING, choice->members->connected.n);
	if (choice->strategy == GROUP_BY_PUBLISHER)
		return try_owner(choice, choice->job->sender);
	if (choice->strategy == GROUP_BY_TOPIC)
		return try_owner(choice, choice_hash(choice->job->topic));
	return try_all(choice, NEED_IDLE) || try_all(choice, NEED_FREE);
}
