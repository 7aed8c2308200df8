/* SPDX-License-Identifier: Apache-2.0 */
/* lost.c - remembers dead nodes after their failover, so that operators see what is missing */
#include "agent/lost.h"

static bool
is_removed(const GArray *removed, uint64_t disk)
{
	for (unsigned i = 0; i < removed->len; i++)
		if (g_array_index(removed, uint64_t, i) == disk)
			return true;
	return false;
}

static bool
is_member(const Map *map, const char *name, uint64_t disk)
{
	return map_find_disk(map, disk) != NULL || map_find_name(map, name) != NULL;
}

bool
lost_has_removal(const Map *map, const GArray *removed)
{
	for (unsigned i = 0; i < map->n_lost; i++)
		if (is_removed(removed, map->lost[i].disk))
			return true;
	return false;
}

static unsigned
count_alive(const Viewpoint *self, const Map *map)
{
	unsigned n = 0;

	for (unsigned i = 0; i < map->n_members; i++)
		n += map->members[i].disk == self->disk ||
		     roster_find_disk(self->roster, map->cluster, map->members[i].disk) != NULL;
	return n;
}

void
lost_update(Map *draft, const Map *map, const Viewpoint *self, const GArray *removed)
{
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *was = &map->members[i];

		if (!is_member(draft, was->name, was->disk) && !was->is_leaving &&
		    was->disk != self->disk)
			map_add_lost(draft, was->name, was->disk);
	}
	for (unsigned i = draft->n_lost; i-- > 0;) {
		const MapLost *lost = &draft->lost[i];
		bool           goes = is_removed(removed, lost->disk);

		draft->full_size -= goes && draft->full_size > 0;
		if (goes || is_member(draft, lost->name, lost->disk))
			map_remove_lost(draft, i);
	}

	unsigned n_alive = count_alive(self, draft);

	draft->full_size = MAX(draft->full_size, n_alive);
	while (draft->n_lost > 0 && draft->n_members + draft->n_lost > draft->full_size)
		map_remove_lost(draft, 0);
	if (draft->n_lost == 0)
		draft->full_size = MIN(draft->full_size, draft->n_members);
}
