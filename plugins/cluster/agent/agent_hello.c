/* SPDX-License-Identifier: Apache-2.0 */
/* agent_hello.c - sends hellos (heartbeats) and other small messages to the other nodes */
#include "agent/agent_priv.h"

void
agent_send_to_all(Agent *agent, VmqBytes message)
{
	for (unsigned i = 0; i < agent->roster.contacts->len; i++) {
		const Contact *contact = agent->roster.contacts->pdata[i];

		if (contact->is_linked)
			agent->ops->send(agent->data, contact->process, message, false);
	}
}

void
agent_send_out(Agent *agent, uint64_t process)
{
	if (process == 0)
		agent_send_to_all(agent, wire_view_array(agent->out));
	else
		agent->ops->send(agent->data, process, wire_view_array(agent->out), false);
}

static bool
hears_rival(const Agent *agent)
{
	const MapMember *rival =
		agent->map != NULL ? plan_find_rival(&agent->self, agent->map) : NULL;

	return rival != NULL &&
	       roster_is_heard(&agent->roster, roster_find(&agent->roster, rival->process));
}

void
agent_greet(Agent *agent, uint64_t process)
{
	const AgentSpace *space = &agent->room.space;
	Hello hello = {.disk = agent->self.disk, .cluster = founding_describe(agent->latest)};

	if (agent->is_disk_hung)
		return;
	if (agent->latest != NULL)
		hello.version = agent->latest->version;
	if (agent->map != NULL && agent->map->cluster == hello.cluster.id)
		hello.saved_version = agent->map->version;
	hello.flags =
		(agent->phase >= AGENT_STOPPING ? HELLO_STOPPING : 0) |
		(agent->gives_way ? HELLO_GIVES_WAY : 0) |
		(agent->hold == HOLD_NAME_IN_USE && hears_rival(agent) ? HELLO_HAS_RIVAL : 0) |
		(agent_has_orphan(agent) ? HELLO_HAS_ORPHAN : 0) |
		(agent->roster.now_ms < agent->tells_loss_until_ms ? HELLO_FOUND_LOSS : 0) |
		(space->is_full && space->may_give_up ? HELLO_ASKS_FOR_ROOM : 0) |
		(agent->self.awaits_room ? HELLO_AWAITS_ROOM : 0) |
		(agent->is_store_behind ? HELLO_STORE_IS_BEHIND : 0);
	hello.flags |= speed_get_flags(&agent->speed);
	hello.probe_ms = agent->self.has_disk ? speed_get_answer(&agent->speed) : 0;
	g_byte_array_set_size(agent->out, 0);
	roster_put_hello(&agent->roster, &hello, agent->out);
	agent_put_extents(agent, agent->out);
	if (space->free != 0 && !space->is_full)
		wire_put_numbers(agent->out, &space->free, 1);
	agent_send_out(agent, process);
}
