/* SPDX-License-Identifier: Apache-2.0 */
/*
 * choice.h - finds the connected member of a shared group that gets a job now, by the group's strategy
 *
 * Threads: any worker, with the router's read lock.
 */
#pragma once

#include "route/job.h"
#include "route/members.h"
#include "route/membership.h"
#include "route/pool.h"

typedef struct {
	Members          *members;
	Pool             *pool;
	const Membership *membership;
	GHashTable       *capacities; /* a set of MemberCapacity */
	uint32_t          group, own_name;
	GroupStrategy     strategy;
	const Job        *job;
	bool has_keys;        /* the group is configured as a keyed one; only set in a cluster */
	bool here, elsewhere; /* where members are looked for */
	bool reserves;        /* in the member's capacity */

	Match chosen;
	uint32_t
		highest_limit; /* choice_find_highest_limit(), once a member was too small; else 0 */
	unsigned n_steps;
} Choice;

bool choice_make(Choice *choice); /* false: the job has to wait */

/* For a job that goes to `chosen` without room: changes that if the job is too large for it. */
void choice_avoid_too_small(Choice *choice);

/* The highest Maximum Packet Size of the members that may get the job; UINT32_MAX: one has no limit. */
uint32_t choice_find_highest_limit(Choice *choice);

KeyOwner choice_find_owner(Choice *choice);

/* Whether this member or this node has room; if both are NULL, whether any has. */
bool choice_has_room(Choice *choice, PoolMember *member, const Match *node);

/* Whether the member's room does not count now, because it is behind. The choice needs no job. */
bool choice_passes_over(const Choice *choice, PoolMember *member, CapacityNeed need);

/* The node has renewed its idle room, so its members are working. */
void choice_note_idle_node(Members *members, VmqAddr node);

/* The same in all versions and on all nodes, which have to agree on the member for a key. */
uint32_t choice_hash(VmqBytes name);

static inline MemberCapacity *
choice_find_capacity(GHashTable *capacities, VmqAddr sink, uint32_t group)
{
	return g_hash_table_lookup(capacities, &(MemberKey){match_key(sink), group});
}
