/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_room.c - a node whose disk stays full gives up its journal, and waits for room
 *
 * docs/internals/failover.md has the rules, under "Full disks".
 */
#include "agent/agent_priv.h"

static uint64_t
get_wall_ms(const Agent *agent)
{
	return agent->started_wall_ms + (uint64_t) (agent->roster.now_ms - agent->started_ms);
}

static bool
has_given_up_lately(const Agent *agent)
{
	uint64_t then_ms = agent->room.gave_up_ms, now_ms = get_wall_ms(agent);

	/* Take the absolute difference, as the wall clock may have been set back. */
	return then_ms != 0 && MAX(then_ms, now_ms) - MIN(then_ms, now_ms) < AGENT_GIVE_UP_EVERY_MS;
}

static bool
serves(const Map *map, uint64_t disk)
{
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].writer_disk == disk && map->journals[i].state == MAP_ACTIVE)
			return true;
	return false;
}

/* Returns whether the others can take our journal. All need room for it, as any may get a copy. */
static bool
can_others_take_over(const Agent *agent)
{
	const Map *map = agent->map;

	if (agent->is_stop_prepared || map == NULL || agent->store_problem != NULL ||
	    !placement_may_fail_over(&agent->self, map) ||
	    agent_count_listed(agent, agent_get_journal(agent)) < 2)
		return false;
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].state != MAP_ACTIVE)
			return false;
	for (unsigned i = 0; i < map->n_members; i++) {
		uint64_t       disk = map->members[i].disk;
		const Contact *contact = roster_find_member(&agent->roster, map, disk);

		if (disk != agent->self.disk &&
		    (contact == NULL || !serves(map, disk) ||
		     (contact->hello.flags & (HELLO_STOPPING | HELLO_GIVES_WAY)) != 0 ||
		     agent_find_free_bytes(contact) <= agent->room.space.needed_by_peers))
			return false;
	}
	return true;
}

/* Returns whether we are the only live member that can serve. We then do so without free space. */
static bool
is_needed(const Agent *agent)
{
	const Map *map = agent->map;

	for (unsigned i = 0; map != NULL && i < map->n_members; i++)
		if (serves(map, map->members[i].disk) && map->members[i].disk != agent->self.disk &&
		    agent_guess(agent, &map->members[i]) != AGENT_MEMBER_DEAD)
			return false;
	return map != NULL;
}

void
agent_tend_space(Agent *agent, const AgentSpace *space, int64_t now_ms)
{
	Room *room = &agent->room;

	roster_set_time(&agent->roster, now_ms);
	if (!space->is_full || !room->space.is_full || agent->phase != AGENT_SERVING)
		room->full_ms = now_ms;
	room->space = *space;
	room->asks = space->may_give_up && now_ms - room->full_ms >= AGENT_FULL_FOR_MS &&
	             !has_given_up_lately(agent) && can_others_take_over(agent);
	if (room->asks && !room->has_asked)
		agent_log(agent, AGENT_LOG_WARN,
		          "the disk of this node stays full, so the other nodes take over its "
		          "sessions: free some space, and it returns by itself");
	room->has_asked |= room->asks;

	/*
	 * Stop waiting for room, and take a new journal, once the disk has room and the map no longer lists
	 * our copy of the old journal. A listed copy cannot be deleted to free space.
	 */
	if (room->journal != 0 && agent_count_listed(agent, room->journal) == 0 &&
	    (!space->may_give_up || space->free >= room->awaited_bytes)) {
		room->journal = 0;
		agent->n_changes++;
	}
	agent->self.awaits_room = room->journal != 0 && !is_needed(agent);
}

void
agent_note_giving_up(Agent *agent)
{
	Room *room = &agent->room;

	if (serves(agent->latest, agent->self.disk)) {
		room->journal = 0;
	} else if (room->has_asked && agent->phase == AGENT_SERVING) {
		room->asks = room->has_asked = false;
		room->gave_up_ms = get_wall_ms(agent);
		room->journal = agent_get_journal(agent);
		room->awaited_bytes = room->space.needed_to_return;
		agent->self.awaits_room = true;
	}
}

bool
agent_needs_space(const Agent *agent)
{
	for (unsigned i = 0; i < agent->roster.contacts->len; i++) {
		const Contact *contact = agent->roster.contacts->pdata[i];

		if ((contact->hello.flags & HELLO_ASKS_FOR_ROOM) != 0 &&
		    roster_is_heard(&agent->roster, contact))
			return true;
	}
	return agent->room.space.is_full || agent->room.journal != 0;
}

bool
agent_awaits_room(const Agent *agent, uint64_t disk)
{
	const Contact *contact = roster_find_member(&agent->roster, agent->map, disk);

	if (disk == agent->self.disk)
		return agent->self.awaits_room;
	return contact != NULL && (contact->hello.flags & HELLO_AWAITS_ROOM) != 0;
}
