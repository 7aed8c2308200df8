/* SPDX-License-Identifier: Apache-2.0 */
/* members.c - the members of one shared group, and the choice of one of them for a message */
#include "route/members.h"

#include <stdatomic.h>

void
members_free(Members *members)
{
	grants_free(&members->connected);
	grants_free(&members->disconnected);
	grants_free(&members->keeper);
	grants_free(&members->suspended);
	grants_free(&members->nodes);
}

GrantList *
members_find(Members *members, VmqAddr sink)
{
	if (grants_find(&members->keeper, sink) != NULL)
		return &members->keeper;
	if (grants_find(&members->nodes, sink) != NULL)
		return &members->nodes;
	return grants_find(&members->disconnected, sink) != NULL ? &members->disconnected
	                                                         : &members->connected;
}

void
members_set_connected(Members *members, VmqAddr sink, bool is_connected)
{
	GrantList   *from = is_connected ? &members->disconnected : &members->connected;
	GrantList   *to = is_connected ? &members->connected : &members->disconnected;
	const Match *member = grants_find(from, sink);

	if (member == NULL)
		return;
	grants_add(to, member);
	grants_remove(from, sink);
}

bool
members_are_none(const Members *members)
{
	return members->connected.n + members->disconnected.n + members->keeper.n +
	               members->suspended.n + members->nodes.n ==
	       0;
}

const Match *
members_find_lasting_keeper(const Members *members)
{
	for (uint32_t i = 0; i < members->keeper.n; i++)
		if (!(grants_at(&members->keeper, i)->flags & VMQ_GRANT_RELAY))
			return grants_at(&members->keeper, i);
	return NULL;
}

VmqMembers
members_count(const Members *members)
{
	return (VmqMembers){.n_connected = members->connected.n,
	                    .n_away = members->disconnected.n +
	                              (members_find_lasting_keeper(members) != NULL)};
}

static bool
is_durable_here(const Match *grant)
{
	return grant != NULL && grant->flags & MATCH_DURABLE && !(grant->flags & VMQ_GRANT_RELAY);
}

void
members_count_durable(Members *members, const Match *before, const Match *after)
{
	members->n_durable +=
		(uint32_t) is_durable_here(after) - (uint32_t) is_durable_here(before);
}

/* ---- members on other nodes ---- */

uint64_t
members_count_elsewhere(const Members *members, bool is_connected)
{
	uint64_t n = 0;

	for (uint32_t i = 0; i < members->nodes.n; i++)
		n += members_count_on(grants_at(&members->nodes, i), is_connected);
	return n;
}

bool
members_set_node(Members *members, VmqAddr sink, VmqMembers on_node, bool is_durable)
{
	Match *existing = grants_find(&members->nodes, sink);
	Match  node = {.addr = sink,
	               .qos = 2,
	               .flags = VMQ_GRANT_RELAY | VMQ_GRANT_RETAIN_AS_PUBLISHED,
	               .id = on_node.n_connected,
	               .n_ids = (uint16_t) MIN(on_node.n_away, UINT16_MAX)};

	if (is_durable)
		node.flags |= MATCH_DURABLE;
	if (existing != NULL)
		*existing = node;
	else
		grants_add(&members->nodes, &node);
	return existing == NULL;
}

/* ---- the choice ---- */

/* In proportion to the connected members that the nodes have, or to those that are away. */
static bool
choose_node(const Members *members, unsigned turn, bool is_connected, Match *chosen)
{
	uint64_t     n = members_count_elsewhere(members, is_connected), left;
	const Match *node;

	if (n == 0)
		return false;
	left = turn % n;
	for (uint32_t i = 0;
	     left >= members_count_on(node = grants_at(&members->nodes, i), is_connected); i++)
		left -= members_count_on(node, is_connected);
	*chosen = *node;
	chosen->id = chosen->n_ids = 0;
	return true;
}

static bool
choose_here(const GrantList *list, unsigned turn, Match *chosen)
{
	if (list->n == 0)
		return false;
	*chosen = *grants_at(list, turn % list->n);
	return true;
}

static bool
choose_keeper(const Members *members, Match *chosen)
{
	const Match *keeper = members_find_lasting_keeper(members);

	if (keeper != NULL)
		*chosen = *keeper;
	return keeper != NULL;
}

bool
members_choose(Members *members, bool elsewhere, bool is_closing, Match *chosen)
{
	unsigned turn = atomic_fetch_add_explicit(&members->next, 1, memory_order_relaxed);

	elsewhere = elsewhere && members->nodes.n > 0;
	return (!is_closing && choose_here(&members->connected, turn, chosen)) ||
	       (elsewhere && choose_node(members, turn, true, chosen)) ||
	       choose_keeper(members, chosen) ||
	       choose_here(&members->disconnected, turn, chosen) ||
	       (elsewhere && choose_node(members, turn, false, chosen)) ||
	       choose_here(&members->connected, turn, chosen);
}
