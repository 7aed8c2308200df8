/* SPDX-License-Identifier: Apache-2.0 */
/* placement.c - which disks should have a journal, and which of them the map should list */
#include "failover/placement.h"

#include "store/voters.h"

static bool
may_list(const Viewpoint *self, const Map *map, unsigned n_voters, uint64_t disk)
{
	return self->takes_over &&
	       (!self->is_builtin || (voters_can_spare(map, n_voters, self->disk) &&
	                              (self->is_stopping || voters_can_spare(map, n_voters, disk))));
}

bool
placement_may_fail_over(const Viewpoint *self, const Map *map)
{
	return may_list(self, map, voters_count(map), self->disk);
}

PlacementHeir
placement_find_heir(const Viewpoint *self, const Map *map, bool needs_disk)
{
	const Roster *roster = self->roster;
	PlacementHeir best = HEIR_NONE;

	if (!self->is_stopping && (self->has_disk || !needs_disk))
		return HEIR_HEARD;
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];
		const Contact   *heard = roster_find_disk(roster, map->cluster, member->disk);
		const Contact   *last =
                        heard != NULL ? heard : roster_find_last(roster, member->disk);

		if (member->disk == self->disk || member->is_leaving ||
		    (needs_disk && !member->has_disk) || last == NULL ||
		    (last->hello.flags & HELLO_STOPPING) != 0)
			continue;
		if (heard != NULL)
			return HEIR_HEARD;
		if (!roster_is_member_dead(roster, map, member))
			best = HEIR_SILENT;
	}
	return best;
}

static int64_t
get_silence_ms(const Viewpoint *self, const Writer *writer, uint64_t disk)
{
	return writer != NULL ? writer_get_silence_ms(writer, disk, self->roster->now_ms) : 0;
}

/* The process of a disk, if it is heard and has not let the writer wait. */
static const Contact *
find_answering(const Viewpoint *self, const Map *map, const Writer *writer, uint64_t disk)
{
	if (get_silence_ms(self, writer, disk) >= self->roster->ack_timeout_ms)
		return NULL;
	return roster_find_disk(self->roster, map->cluster, disk);
}

static bool
is_candidate(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
             const MapMember *member)
{
	if (member->disk == self->disk || member->is_leaving ||
	    map_is_overruled(map, entry->id, member->disk))
		return false;

	const Contact *contact = find_answering(self, map, writer, member->disk);

	if (contact == NULL)
		return false;
	if (map_copies_has(&entry->in_sync, member->disk) ||
	    (writer != NULL && writer_has_feed(writer, member->disk)))
		return true;
	return (contact->hello.flags & HELLO_STOPPING) == 0 &&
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

/* Higher is better. Each criterion counts only if those before it are equal. */
static uint64_t
get_score(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
          const MapCopies *chosen, const MapMember *member, unsigned n_voters, unsigned n_copies,
          bool keeps_copies)
{
	const Contact *contact = find_answering(self, map, writer, member->disk);
	uint64_t       score = 1;

	score = score << 1 | may_list(self, map, n_voters, member->disk);
	score = score << 1 | (keeps_copies || (contact->hello.flags & HELLO_STOPPING) == 0);
	score = score << 1 | is_new_zone(self, map, chosen, member->zone);
	score = score << 1 | member->has_disk;
	score = score << 1 | map_copies_has(&entry->in_sync, member->disk);
	score = score << 1 | (writer != NULL && writer_has_feed(writer, member->disk));
	score = score << 16 | (MAP_MAX_JOURNALS - MIN(n_copies, MAP_MAX_JOURNALS));
	return score << 16 | ((member->disk ^ entry->id) & UINT16_MAX);
}

MapCopies
placement_choose(const Viewpoint *self, const Map *map, const MapJournal *entry,
                 const Writer *writer)
{
	g_autofree MapLoad *loads = map_count_loads(map);
	unsigned            n_voters = voters_count(map);
	bool                do_disks_remain = placement_find_heir(self, map, true) != HEIR_HEARD;
	MapCopies           chosen = {0};

	while (chosen.n < self->n_replicas) {
		uint64_t best = 0, best_score = 0;

		for (unsigned i = 0; i < map->n_members; i++) {
			const MapMember *member = &map->members[i];

			if (map_copies_has(&chosen, member->disk) ||
			    !is_candidate(self, map, entry, writer, member))
				continue;

			uint64_t score =
				get_score(self, map, entry, writer, &chosen, member, n_voters,
			                  loads[i].n_copies, member->has_disk && do_disks_remain);

			if (score > best_score) {
				best = member->disk;
				best_score = score;
			}
		}
		if (best == 0)
			break;
		map_copies_add(&chosen, best);
	}
	return chosen;
}

/* Whether the writer would rather be alone than wait any longer for this replica. */
static bool
is_given_up(const Viewpoint *self, const Map *map, const Writer *writer, uint64_t disk)
{
	const Roster    *roster = self->roster;
	const MapMember *member = map_find_disk(map, disk);

	return self->n_replicas == 0 || member == NULL || member->is_leaving ||
	       roster_is_member_dead(roster, map, member) ||
	       get_silence_ms(self, writer, disk) >=
	               roster->takeover_after_ms * (roster->is_minority ? 2 : 1);
}

MapCopies
placement_list(const Viewpoint *self, const Map *map, const MapJournal *entry, const Writer *writer,
               const MapCopies *wanted)
{
	MapCopies next = {1, {self->disk}};
	unsigned  n_voters = voters_count(map);
	bool      is_one_coming = false;

	for (unsigned i = 0; i < wanted->n; i++) {
		uint64_t disk = wanted->disks[i];

		if (!may_list(self, map, n_voters, disk))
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
