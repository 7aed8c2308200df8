/* SPDX-License-Identifier: Apache-2.0 */
/* placement.c - chooses the nodes that get replicas of a journal */
#include "agent/placement.h"

#include "store/voters.h"

static bool
writes_journal(const Map *map, uint64_t disk)
{
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].writer_disk == disk)
			return true;
	return false;
}

/*
 * Counts the voters of the built-in store, to decide whether replicas may be listed. Two voters must list
 * none: if one died, the other could not change the map to unlist the dead replica. So when one of three
 * voters leaves, the other two must unlist their replicas while it still votes (postpone_leaving() in
 * plan.c). To make them do so, we stop counting it as soon as it writes no journal.
 */
static unsigned
count_voters(const Map *map)
{
	unsigned n = voters_count(map);

	for (unsigned i = 0; n == 3 && i < map->n_members; i++)
		n -= map->members[i].votes && map->members[i].is_leaving &&
		     !writes_journal(map, map->members[i].disk);
	return n;
}

static bool
can_spare(const Viewpoint *self, const Map *map, unsigned n_voters, uint64_t disk)
{
	return !self->is_builtin || voters_can_spare(map, n_voters, disk);
}

/* Returns whether the map could still change if `disk` died. Always true while this node stops. */
static bool
can_do_without(const Viewpoint *self, const Map *map, unsigned n_voters, uint64_t disk)
{
	return self->is_stopping || can_spare(self, map, n_voters, disk);
}

static bool
may_list(const Viewpoint *self, const Map *map, unsigned n_voters, uint64_t disk)
{
	return self->takes_over && can_spare(self, map, n_voters, self->disk) &&
	       (!self->has_disk || can_do_without(self, map, n_voters, disk));
}

bool
placement_may_fail_over(const Viewpoint *self, const Map *map)
{
	return may_list(self, map, count_voters(map), self->disk);
}

/* Returns whether this node hears a process that is about to become a member. */
static bool
is_one_joining(const Roster *roster, const Map *map)
{
	for (unsigned i = 0; i < roster->contacts->len; i++) {
		const Contact *contact = roster->contacts->pdata[i];
		const Hello   *hello = &contact->hello;

		if (roster_is_heard(roster, contact) &&
		    (hello->flags & (HELLO_STOPPING | HELLO_HAS_RIVAL)) == 0 &&
		    map_find_disk(map, hello->disk) == NULL &&
		    (hello->cluster.id == map->cluster ||
		     founding_gives_way(hello->cluster, founding_describe(map))))
			return true;
	}
	return false;
}

Successor
placement_find_successor(const Viewpoint *self, const Map *map, bool needs_disk)
{
	const Roster *roster = self->roster;
	Successor     best = SUCCESSOR_NONE;

	if (!self->is_stopping && (self->has_disk || !needs_disk))
		return SUCCESSOR_HEARD;
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];
		const Contact   *heard = roster_find_disk(roster, map->cluster, member->disk);
		const Contact   *last =
                        heard != NULL ? heard : roster_find_last(roster, member->disk);

		if (member->disk == self->disk || member->is_leaving ||
		    (needs_disk && !member->has_disk) ||
		    (last != NULL &&
		     (last->hello.flags & (HELLO_STOPPING | HELLO_AWAITS_ROOM)) != 0))
			continue;
		if (heard != NULL)
			return SUCCESSOR_HEARD;
		if (!roster_is_member_dead(roster, map, member))
			best = SUCCESSOR_AWAITED;
	}
	return is_one_joining(roster, map) ? SUCCESSOR_AWAITED : best;
}

static const MapMember *
find_stopping(const Viewpoint *self, const Map *map, uint64_t disk)
{
	const Contact *contact = roster_find_disk(self->roster, map->cluster, disk);
	bool           stops = contact != NULL && (contact->hello.flags & HELLO_STOPPING) != 0;

	return (disk == self->disk ? self->is_stopping : stops) ? map_find_disk(map, disk) : NULL;
}

static bool
is_on_a_disk(const Map *map, const MapJournal *entry)
{
	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		const MapMember *member = map_find_disk(map, entry->in_sync.disks[i]);

		if (member != NULL && member->has_disk)
			return true;
	}
	return false;
}

bool
placement_seeks_refuge(const Viewpoint *self, const Map *map)
{
	bool has_refuge = false;

	for (unsigned i = 0; self->takes_over && i < map->n_members; i++)
		has_refuge |= map->members[i].has_disk &&
		              find_stopping(self, map, map->members[i].disk) != NULL;
	for (unsigned i = 0; has_refuge && i < map->n_journals; i++)
		if (find_stopping(self, map, map->journals[i].writer_disk) != NULL &&
		    !is_on_a_disk(map, &map->journals[i]))
			return true;
	return false;
}

static int64_t
get_silence_ms(const Viewpoint *self, const Writer *writer, uint64_t disk)
{
	return writer != NULL ? writer_get_silence_ms(writer, disk, self->roster->now_ms) : 0;
}

static const Contact *
find_answering(const Viewpoint *self, const Map *map, const Writer *writer, uint64_t disk)
{
	if (get_silence_ms(self, writer, disk) >= self->roster->ack_timeout_ms)
		return NULL;
	return roster_find_disk(self->roster, map->cluster, disk);
}

/*
 * Returns whether `member` may hold a replica of our journal. A stopping member normally gets no new one. It
 * does if we are stopping too and have no disk, and if it `keeps_copies` until it is started again.
 */
static bool
is_candidate(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
             const MapMember *member, bool keeps_copies)
{
	if (member->disk == self->disk || member->is_leaving ||
	    map_is_overruled(map, entry->id, member->disk))
		return false;

	const Contact *contact = find_answering(self, map, writer, member->disk);

	if (contact == NULL || (contact->hello.flags & HELLO_AWAITS_ROOM) != 0)
		return false;
	if (map_copies_has(&entry->in_sync, member->disk) ||
	    (writer != NULL && writer_has_feed(writer, member->disk)))
		return true;

	bool is_refuge = keeps_copies && self->is_stopping && !self->has_disk;

	return (is_refuge || (contact->hello.flags & HELLO_STOPPING) == 0) &&
	       contact->shunned_ms <= self->roster->now_ms;
}

static bool
is_new_zone(const Viewpoint *self, const Map *map, const MapCopies *chosen, const char *zone)
{
	for (unsigned i = 0; i < chosen->n; i++)
		if (strcmp(map_find_disk(map, chosen->disks[i])->zone, zone) == 0)
			return false;
	return strcmp(self->zone, zone) != 0;
}

/* Rates a member as the place for a replica; higher is better. Earlier criteria weigh more. */
static uint64_t
get_score(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
          const MapCopies *chosen, const MapMember *member, unsigned n_voters, unsigned n_copies,
          bool keeps_copies)
{
	const Contact *contact = find_answering(self, map, writer, member->disk);
	bool           is_listed = map_copies_has(&entry->in_sync, member->disk);
	bool           is_slow = (contact->hello.flags & HELLO_DISK_IS_SLOW) != 0;
	uint64_t       score = 1;

	score = score << 1 | may_list(self, map, n_voters, member->disk);
	score = score << 1 | (keeps_copies || (contact->hello.flags & HELLO_STOPPING) == 0);
	score = score << 1 |
	        (!self->takes_over || can_do_without(self, map, n_voters, member->disk));
	score = score << 1 |
	        (is_new_zone(self, map, chosen, member->zone) && (is_listed || !is_slow));
	score = score << 1 | member->has_disk;
	score = score << 1 | !is_slow;
	score = score << 1 | is_listed;
	score = score << 1 | (writer != NULL && writer_has_feed(writer, member->disk));
	score = score << 16 | (MAP_MAX_JOURNALS - MIN(n_copies, MAP_MAX_JOURNALS));
	return score << 16 | ((member->disk ^ entry->id) & UINT16_MAX);
}

/*
 * Corrects the caller's choice for the first replica, `best`. An overloaded member is *slow*: its heartbeats
 * have gaps. The caller overlooks it during each gap, which could abort a running copy, or leave us without a
 * replica. So if `best` is 0, take a slow member, preferably one that we are already copying to. If `best` is
 * slow itself and we are not copying to it, stay with the slow member that we are copying to.
 */
static uint64_t
bear_with_slow(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
               uint64_t best)
{
	const Roster *roster = self->roster;

	if (best != 0 && (writer_has_feed(writer, best) ||
	                  !roster_is_slow(roster, roster_find_last(roster, best))))
		return best;

	unsigned n_voters = count_voters(map);

	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];
		const Contact   *contact = roster_find(roster, member->process);

		if (!roster_is_slow(roster, contact) || member->is_leaving ||
		    (contact->hello.flags & (HELLO_STOPPING | HELLO_AWAITS_ROOM)) != 0 ||
		    map_copies_has(&entry->in_sync, member->disk) ||
		    map_is_overruled(map, entry->id, member->disk) ||
		    !may_list(self, map, n_voters, member->disk))
			continue;
		if (best == 0 || writer_has_feed(writer, member->disk))
			best = member->disk;
	}
	return best;
}

MapCopies
placement_choose(const Viewpoint *self, const Map *map, const MapJournal *entry,
                 const Writer *writer)
{
	g_autofree MapLoad *loads = map_count_loads(map);
	unsigned            n_voters = count_voters(map);
	bool      do_disks_remain = placement_find_successor(self, map, true) != SUCCESSOR_HEARD;
	MapCopies chosen = {0};

	while (chosen.n < self->n_replicas) {
		uint64_t best = 0, best_score = 0;

		for (unsigned i = 0; i < map->n_members; i++) {
			const MapMember *member = &map->members[i];
			bool             keeps_copies = member->has_disk && do_disks_remain;

			if (map_copies_has(&chosen, member->disk) ||
			    !is_candidate(self, map, entry, writer, member, keeps_copies))
				continue;

			uint64_t score = get_score(self, map, entry, writer, &chosen, member,
			                           n_voters, loads[i].n_copies, keeps_copies);

			if (score > best_score) {
				best = member->disk;
				best_score = score;
			}
		}
		if (chosen.n == 0 && writer != NULL)
			best = bear_with_slow(self, map, entry, writer, best);
		if (best == 0)
			break;
		map_copies_add(&chosen, best);
	}
	return chosen;
}

/* Returns whether to drop the replica on `disk` from the in-sync set, even if it is the last. */
static bool
is_given_up(const Viewpoint *self, const Map *map, const Writer *writer, uint64_t disk)
{
	const Roster    *roster = self->roster;
	const MapMember *member = map_find_disk(map, disk);
	const Contact   *contact = roster_find_disk(roster, map->cluster, disk);

	return self->n_replicas == 0 || member == NULL || member->is_leaving ||
	       (contact != NULL && (contact->hello.flags & HELLO_AWAITS_ROOM) != 0) ||
	       roster_is_member_dead(roster, map, member) ||
	       get_silence_ms(self, writer, disk) >=
	               roster->takeover_after_ms * (roster->is_minority ? 2 : 1);
}

MapCopies
placement_list(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
               const MapCopies *wanted)
{
	MapCopies next = {1, {self->disk}};
	unsigned  n_voters = count_voters(map);
	bool      is_one_coming = false;

	for (unsigned i = 0; i < wanted->n; i++) {
		uint64_t disk = wanted->disks[i];

		if (!may_list(self, map, n_voters, disk) ||
		    (next.n > 1 && !can_do_without(self, map, n_voters, disk)))
			continue;
		if (writer == NULL || map_copies_has(&entry->in_sync, disk) ||
		    writer_may_list(writer, disk))
			map_copies_add(&next, disk);
		else
			is_one_coming = true;
	}

	bool is_alone = next.n == 1;

	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		uint64_t disk = entry->in_sync.disks[i];

		if (map_copies_has(&next, disk) || !may_list(self, map, n_voters, disk))
			continue;
		if (is_alone ? is_one_coming || !is_given_up(self, map, writer, disk)
		             : is_one_coming && find_answering(self, map, writer, disk) != NULL)
			map_copies_add(&next, disk);
	}
	return next;
}

int
placement_get_turn(const Viewpoint *self, const Map *map, const MapJournal *entry)
{
	int turn = 0;

	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		if (entry->in_sync.disks[i] == self->disk)
			return turn;
		turn += roster_find_disk(self->roster, map->cluster, entry->in_sync.disks[i]) !=
		        NULL;
	}
	return -1;
}
