/* SPDX-License-Identifier: Apache-2.0 */
/* voters.c - which members vote in the built-in store */
#include "store/voters.h"

/* Those of a lower rank are chosen first. */
typedef enum { RANK_VOTER, RANK_WITH_DISK, RANK_WITHOUT_DISK, RANK_DEAD, RANK_NEVER } Rank;

static Rank
get_rank(const MapMember *member, bool is_alive, bool does_voter_leave)
{
	if (member->is_leaving)
		return RANK_NEVER;
	if (!is_alive)
		return member->votes && !does_voter_leave ? RANK_DEAD : RANK_NEVER;
	if (member->votes)
		return RANK_VOTER;
	return member->has_disk ? RANK_WITH_DISK : RANK_WITHOUT_DISK;
}

static unsigned
count_seats(unsigned n, unsigned n_with_disk)
{
	if (n <= 2 && n_with_disk != 1)
		return n;
	n = MIN(n, VOTERS_MAX);
	if (n_with_disk > 0)
		n = MIN(n, 2 * n_with_disk - 1);
	return n % 2 == 1 ? n : n - 1;
}

/* The living first, then the zone with the fewest voters, then the rank. */
static unsigned
find_next(const Map *map, const Rank *ranks, const bool *votes, const unsigned *chosen,
          unsigned n_chosen, bool may_be_diskless)
{
	unsigned best = 0, lowest = UINT_MAX;

	for (unsigned i = 0; i < map->n_members; i++) {
		unsigned n_in_zone = 0;

		if (votes[i] || ranks[i] == RANK_NEVER ||
		    !(map->members[i].has_disk || may_be_diskless))
			continue;
		for (unsigned k = 0; k < n_chosen; k++)
			n_in_zone +=
				strcmp(map->members[chosen[k]].zone, map->members[i].zone) == 0;

		unsigned cost =
			((ranks[i] == RANK_DEAD ? VOTERS_MAX : 0) + n_in_zone) * RANK_NEVER +
			ranks[i];

		if (cost < lowest) {
			best = i;
			lowest = cost;
		}
	}
	g_assert(lowest != UINT_MAX);
	return best;
}

bool
voters_choose(const Map *map, const bool *is_alive, bool *votes)
{
	Rank     ranks[MAP_MAX_MEMBERS];
	unsigned chosen[VOTERS_MAX];
	unsigned n = 0, n_with_disk = 0, n_chosen = 0, n_alive = 0;
	bool     does_voter_leave = false, does_disk_vote = false, differs = false;

	g_assert(map->n_members <= MAP_MAX_MEMBERS);
	for (unsigned i = 0; i < map->n_members; i++)
		does_voter_leave |= map->members[i].votes && map->members[i].is_leaving;
	for (unsigned i = 0; i < map->n_members; i++) {
		ranks[i] = get_rank(&map->members[i], is_alive[i], does_voter_leave);
		n += ranks[i] != RANK_NEVER;
		n_with_disk += ranks[i] != RANK_NEVER && map->members[i].has_disk;
		does_disk_vote |= map->members[i].votes && map->members[i].has_disk;
		votes[i] = false;
	}

	unsigned n_seats = count_seats(n, n_with_disk);
	unsigned n_for_diskless = n_with_disk > 0 ? n_seats / 2 : n_seats;

	for (; n_chosen < n_seats; n_chosen++) {
		unsigned i = find_next(map, ranks, votes, chosen, n_chosen, n_for_diskless > 0);

		chosen[n_chosen] = i;
		votes[i] = true;
		n_alive += is_alive[i];
		n_for_diskless -= !map->members[i].has_disk;
	}
	for (unsigned i = 0; i < map->n_members; i++) {
		if (n_alive <= n_chosen / 2 || (does_disk_vote && n_with_disk == 0))
			votes[i] = map->members[i].votes;
		differs |= votes[i] != map->members[i].votes;
	}
	return differs;
}

unsigned
voters_count(const Map *map)
{
	unsigned n = 0;

	for (unsigned i = 0; i < map->n_members; i++)
		n += map->members[i].votes;
	return n;
}

uint64_t
voters_get_tiebreaker(const Map *map)
{
	const MapMember *member = map_find_disk(map, map->tiebreaker);

	return voters_count(map) == 2 && (member == NULL || !member->votes) ? map->tiebreaker : 0;
}

void
voters_update_tiebreaker(Map *draft, const Map *map)
{
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *was = &map->members[i], *is = map_find_disk(draft, was->disk);

		if (was->votes && was->has_disk && is != NULL && is->is_leaving && !is->votes)
			draft->tiebreaker = was->disk;
	}
	draft->tiebreaker = voters_get_tiebreaker(draft);
}

bool
voters_can_spare(const Map *map, unsigned n_voters, uint64_t disk)
{
	const MapMember *member = map_find_disk(map, disk);

	return n_voters - (member != NULL && member->votes) > n_voters / 2;
}
