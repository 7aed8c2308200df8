/* SPDX-License-Identifier: Apache-2.0 */
/* isolation.c - decides whether a node that reaches too few others is cut off, or they are dead */
#include "agent/isolation.h"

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
isolation_may_act(const Isolation *isolation)
{
	return isolation->state == ISOLATION_MAJORITY || isolation->state == ISOLATION_SURVIVOR;
}

static void
restart_wait(Isolation *isolation, int64_t now_ms)
{
	isolation->open_ms = now_ms;
	isolation->n_reads = 0;
}

void
isolation_note_store(Isolation *isolation, bool has_answered, int64_t now_ms)
{
	if (has_answered)
		isolation->n_reads++;
	else
		restart_wait(isolation, now_ms);
}

void
isolation_update(Isolation *isolation, const Viewpoint *self, const Map *map, bool has_joined)
{
	int64_t now_ms = self->roster->now_ms, unit_ms = self->roster->ack_timeout_ms;

	if (self->is_builtin || hears_enough(self, map, has_joined)) {
		*isolation = (Isolation){.state = ISOLATION_MAJORITY};
	} else if (isolation_may_act(isolation)) {
		if (!hears(self, isolation->answerer))
			*isolation = (Isolation){ISOLATION_ASKING, .call_ms = now_ms + unit_ms};
	} else if (has_open_call(map)) {
		if (isolation->call != map->call)
			restart_wait(isolation, now_ms);
		isolation->call = map->call;
	} else if (isolation->call != 0 && map->call >= isolation->call) {
		*isolation = (Isolation){
			hears(self, map->answerer) ? ISOLATION_SURVIVOR : ISOLATION_ISOLATED,
			.answerer = map->answerer, .call_ms = now_ms + CALL_EVERY * unit_ms};
	}
}

Map *
isolation_plan(Isolation *isolation, const Viewpoint *self, const Map *map)
{
	bool may_act = isolation_may_act(isolation);
	bool is_overdue = isolation->call == map->call && isolation->n_reads >= OPEN_FOR_READS &&
	                  self->roster->now_ms - isolation->open_ms >=
	                          OPEN_FOR * self->roster->ack_timeout_ms;
	Map *next = NULL;

	if (has_open_call(map) && (may_act || is_overdue)) {
		next = map_edit(map);
		next->answerer = self->process;
	} else if (!has_open_call(map) && !may_act && self->roster->now_ms >= isolation->call_ms) {
		next = map_edit(map);
		next->call = isolation->call = next->version;
		next->answerer = 0;
		restart_wait(isolation, self->roster->now_ms);
	}
	return next;
}
