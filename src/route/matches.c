/* SPDX-License-Identifier: Apache-2.0 */
/* matches.c - the receivers of one message */
#include "route/matches.h"

#include <stdlib.h>
#include <string.h>

void
matches_free(Matches *matches)
{
	g_free(matches->items);
	g_free(matches->ids);
	g_free(matches->groups);
	*matches = (Matches){0};
}

/* ---- identifiers and numbers of groups ---- */

static void
copy_numbers(uint32_t **to, unsigned *n, unsigned *room, const uint32_t *from, unsigned n_from)
{
	if (*room < n_from) {
		*to = g_renew(uint32_t, *to, n_from);
		*room = n_from;
	}
	if (n_from > 0)
		memcpy(*to, from, n_from * sizeof(**to));
	*n = n_from;
}

static void
add_number(uint32_t **numbers, unsigned *n, unsigned *room, uint32_t number)
{
	if (*n == *room) {
		*room = MAX(16, *room * 2);
		*numbers = g_renew(uint32_t, *numbers, *room);
	}
	(*numbers)[(*n)++] = number;
}

static void
add_id(Matches *matches, uint32_t id)
{
	add_number(&matches->ids, &matches->n_ids, &matches->ids_room, id);
}

void
matches_add_group(Matches *matches, uint32_t group)
{
	add_number(&matches->groups, &matches->n_groups, &matches->groups_room, group);
}

/* ---- matches ---- */

Match *
matches_extend(Matches *matches, unsigned n)
{
	if (matches->room - matches->n < n) {
		matches->room = MAX(MAX(64, matches->room * 2), matches->n + n);
		matches->items = g_renew(Match, matches->items, matches->room);
	}
	matches->n += n;
	return matches->items + matches->n - n;
}

void
matches_copy(Matches *to, const Matches *from)
{
	matches_clear(to);
	if (from->n > 0)
		memcpy(matches_extend(to, from->n), from->items, from->n * sizeof(Match));
	copy_numbers(&to->ids, &to->n_ids, &to->ids_room, from->ids, from->n_ids);
	copy_numbers(&to->groups, &to->n_groups, &to->groups_room, from->groups, from->n_groups);
	to->last_group = from->last_group;
}

void
matches_add_member(Matches *matches, const Match *member, uint32_t group, Way way)
{
	Match *match = matches_extend(matches, 1);

	*match = *member;
	match->flags |= MATCH_SHARED;
	match->id = matches->n_ids;
	add_id(matches, group);
	add_id(matches, member->id);
	add_id(matches, way);
}

static int
by_address(const void *a, const void *b)
{
	uint64_t x = match_key(((const Match *) a)->addr), y = match_key(((const Match *) b)->addr);

	return (x > y) - (x < y);
}

/* Up to this length insertion sort is faster: most lists are short and nearly sorted. */
#define INSERTION_MAX 32

void
matches_sort(Matches *matches, unsigned first)
{
	Match   *items = matches->items + first;
	unsigned n = matches->n - first;
	unsigned n_sorted = 1;

	/* Very many filters that match one topic are usually those of one client. */
	while (n_sorted < n && by_address(&items[n_sorted - 1], &items[n_sorted]) <= 0)
		n_sorted++;
	if (n_sorted < n && n > INSERTION_MAX) {
		qsort(items, n, sizeof(*items), by_address);
		return;
	}
	for (unsigned i = n_sorted; i < n; i++) {
		Match    item = items[i];
		unsigned at = i;

		for (; at > 0 && by_address(&items[at - 1], &item) > 0; at--)
			items[at] = items[at - 1];
		items[at] = item;
	}
}

/* Merges the grants of one sink, items[0..n). */
static Match
merge(Matches *matches, const Match *items, unsigned n)
{
	Match    merged = items[0];
	unsigned first_id = matches->n_ids;

	merged.n_ids = 0;
	for (unsigned i = 0; i < n; i++) {
		/* No Local and Relay withhold messages: they hold only if all filters have them. */
		uint8_t in_all = merged.flags & items[i].flags;
		uint8_t in_any = merged.flags | items[i].flags;

		merged.qos = MAX(merged.qos, items[i].qos);
		merged.flags = (in_all & (VMQ_GRANT_NO_LOCAL | VMQ_GRANT_RELAY)) |
		               (in_any & (VMQ_GRANT_RETAIN_AS_PUBLISHED | MATCH_DURABLE));
		/* The count has 16 bits: identifiers beyond 65,535 are left out. */
		if (items[i].n_ids > 0 && merged.n_ids < UINT16_MAX) {
			add_id(matches, items[i].id);
			merged.n_ids++;
		}
	}
	if (merged.n_ids == 1) {
		merged.id = matches->ids[first_id];
		matches->n_ids = first_id;
	} else {
		merged.id = first_id;
	}
	return merged;
}

void
matches_merge(Matches *matches)
{
	unsigned n_merged = 0;

	matches_sort(matches, 0);
	for (unsigned i = 0, end; i < matches->n; i = end) {
		const Match *items = matches->items + i;

		for (end = i + 1;
		     end < matches->n && vmq_addr_equal(items->addr, matches->items[end].addr);
		     end++)
			;
		matches->items[n_merged++] = end - i == 1 ? *items : merge(matches, items, end - i);
	}
	matches->n = n_merged;
}
