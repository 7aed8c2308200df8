/* SPDX-License-Identifier: Apache-2.0 */
/*
 * members.h - the members of one shared group, and the choice of one of them for a message
 *
 * Another node with members of the group takes part as the sink that relays to it.
 *
 * Owner:   the struct that embeds it. With all fields 0 it is empty. It must not move in memory.
 * Threads: the owner provides locking. With a read lock, several threads may choose members.
 */
#pragma once

#include "route/grants.h"

#include <vibemq/group.h>

typedef struct {
	GrantList    connected, disconnected;
	GrantList    keeper; /* see MATCH_KEEPER; a second one has moved to another node */
	GrantList    suspended; /* see router_set_suspended() */
	GrantList    nodes;  /* other nodes: see members_set_node() */
	uint32_t     n_durable; /* grants with MATCH_DURABLE, without those in `nodes` */
	_Atomic uint next, next_node; /* whose turn it is */

	/* The last member here that has got a job in its turn, or the last node that has got one as idle. */
	_Atomic VmqAddr last_taker;
	_Atomic int64_t working_until_ms; /* see choice_passes_over() */
	_Atomic int64_t backlog_since_ms; /* when the group's queue was last empty */
} Members;

void members_free(Members *members); /* leaves it empty */

/* The list that has the sink, or will have it: a client that subscribes is connected. */
GrantList *members_find(Members *members, VmqAddr sink);

void members_set_connected(Members *members, VmqAddr sink, bool is_connected);

bool       members_are_none(const Members *members); /* neither here nor on other nodes */
VmqMembers members_count(const Members *members); /* on this node, with a lasting keeper as away */
uint64_t   members_count_elsewhere(const Members *members, bool is_connected);

const Match *members_find_lasting_keeper(const Members *members); /* NULL: there is none */

/* Another node has these members, at least one. Returns true if the group had none there before. */
bool members_set_node(Members *members, VmqAddr sink, VmqMembers on_node, bool is_durable);

/* The grant of a node needs no Subscription Identifier: its fields have the numbers of members. */
static inline uint32_t
members_count_on(const Match *node, bool is_connected)
{
	return is_connected ? node->id : node->n_ids;
}

/* The grant of a sink has changed; NULL: it had none, or has none now. */
void members_count_durable(Members *members, const Match *before, const Match *after);

/*
 * Chooses a member in turn, whether it has room or not: a connected one before one that is away, and one
 * here before one `elsewhere`. While the broker is closing, the connected members here are the last
 * choice. Returns false if there is none.
 */
bool members_choose(Members *members, bool elsewhere, bool is_closing, Match *chosen);
