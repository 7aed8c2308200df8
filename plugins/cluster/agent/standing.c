/* SPDX-License-Identifier: Apache-2.0 */
/* standing.c - decides whether a node that reaches too few others is cut off, or they are dead */
#include "agent/standing.h"

/*
 * A node that reaches too few members may still reach the coordinator. It then writes a *roll call* into the
 * cluster map, which live nodes answer. If none does for OPEN_FOR ack_timeouts and OPEN_FOR_READS reads of
 * the map, the node concludes that they are dead. It closes the call, and may serve clients.
 */
#define OPEN_FOR       7
#define OPEN_FOR_READS 3

#define CALL_EVERY 5 /* An isolated node repeats its roll call after this many ack_timeouts. */

static bool
hears_enough(const Viewpoint *self, const Map *map, bool has_joined)
{
	unsigned n = 0;

	for (unsigned i = 0; i < map->n_members; i++)
		n += map->members[i].disk == self->disk ||
		     roster_find_disk(self->roster, map->cluster, map->members[i].disk) != NULL;
	return 2 * n + has_joined > map->n_members || map->n_members == 0;
}

static bool
hears(const Viewpoint *self, uint64_t process)
{
	return process == self->process ||
	       roster_is_heard(self->roster, roster_find(self->roster, process));
}

static bool
has_open_call(const Map *map)
{
	return map->call != 0 && map->answerer == 0;
}

bool
standing_may_act(const Standing *standing)
{
	return standing->state == STANDING_MAJORITY || standing->state == STANDING_SURVIVOR;
}

static void
restart_wait(Standing *standing, int64_t now_ms)
{
	standing->open_ms = now_ms;
	standing->n_reads = 0;
}

void
standing_note_store(Standing *standing, bool has_answered, int64_t now_ms)
{
	if (has_answered)
		standing->n_reads++;
	else
		restart_wait(standing, now_ms);
}

void
standing_update(Standing *standing, const Viewpoint *self, const Map *map, bool has_joined)
{
	int64_t now_ms = self->roster->now_ms, unit_ms = self->roster->ack_timeout_ms;

	if (self->is_builtin || hears_enough(self, map, has_joined)) {
		*standing = (Standing){.state = STANDING_MAJORITY};
	} else if (standing_may_act(standing)) {
		if (!hears(self, standing->answerer))
			*standing = (Standing){STANDING_ASKING, .call_ms = now_ms + unit_ms};
	} else if (has_open_call(map)) {
		if (standing->call != map->call)
			restart_wait(standing, now_ms);
		standing->call = map->call;
	} else if (standing->call != 0 && map->call >= standing->call) {
		*standing = (Standing){
			hears(self, map->answerer) ? STANDING_SURVIVOR : STANDING_ISOLATED,
			.answerer = map->answerer, .call_ms = now_ms + CALL_EVERY * unit_ms};
	}
}

Map *
standing_plan(Standing *standing, const Viewpoint *self, const Map *map)
{
	bool may_act = standing_may_act(standing);
	bool is_overdue =
		standing->call == map->call && standing->n_reads >= OPEN_FOR_READS &&
		self->roster->now_ms - standing->open_ms >= OPEN_FOR * self->roster->ack_timeout_ms;
	Map *next = NULL;

	if (has_open_call(map) && (may_act || is_overdue)) {
		next = map_edit(map);
		next->answerer = self->process;
	} else if (!has_open_call(map) && !may_act && self->roster->now_ms >= standing->call_ms) {
		next = map_edit(map);
		next->call = standing->call = next->version;
		next->answerer = 0;
		restart_wait(standing, self->roster->now_ms);
	}
	return next;
}
