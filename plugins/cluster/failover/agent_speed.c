/* SPDX-License-Identifier: Apache-2.0 */
/* agent_speed.c - the agent has its disk probed (speed.h), and tells which disks are slow */
#include "failover/agent_priv.h"

static bool
can_probe(const Agent *agent)
{
	return agent->self.has_disk && agent->ops->probe_disk != NULL;
}

void
agent_put_speed(const Agent *agent, Hello *hello)
{
	hello->flags |= speed_get_flags(&agent->speed);
	hello->probe_ms = can_probe(agent) ? speed_get_answer(&agent->speed) : 0;
}

static void
log_verdict(const Agent *agent, SpeedVerdict old)
{
	const Speed *speed = &agent->speed;

	if (old != SPEED_LASTING && speed->verdict == SPEED_LASTING)
		agent_log(agent, AGENT_LOG_WARN,
		          "the disk of this node is slow: a test write has taken %" G_GINT64_FORMAT
		          " ms or more, and %" G_GINT64_FORMAT " ms on other nodes. Replicas and "
		          "segments go to other disks if they can, but the clients of this node "
		          "wait: "
		          "check the disk, or stop this node",
		          speed->took_ms, speed->others_ms);
	else if (old == SPEED_LASTING && speed->verdict == SPEED_NORMAL)
		agent_log(agent, AGENT_LOG_INFO, "the disk of this node is no longer slow");
}

void
agent_tend_speed(Agent *agent)
{
	Speed *speed = &agent->speed;

	if (agent->map == NULL || !can_probe(agent))
		return;

	SpeedVerdict verdict = speed->verdict;
	uint64_t     flags = speed_get_flags(speed);

	if (speed_update(speed, &agent->roster, agent->map, agent->is_disk_awaited))
		agent->ops->probe_disk(agent->data);
	log_verdict(agent, verdict);
	if (speed_get_flags(speed) != flags)
		agent_greet(agent, 0);
}

void
agent_set_disk_awaited(Agent *agent, bool is_awaited)
{
	agent->is_disk_awaited = is_awaited;
}

void
agent_disk_probed(Agent *agent, int64_t took_ms, int64_t now_ms)
{
	roster_set_time(&agent->roster, now_ms);
	speed_note_probe(&agent->speed, took_ms, now_ms);
	agent_greet(agent, 0);
}

void
agent_log_speed(const Agent *agent, const Contact *contact, uint64_t old_flags)
{
	if (((contact->hello.flags ^ old_flags) & HELLO_DISK_STAYS_SLOW) == 0 ||
	    agent->map == NULL || contact->hello.cluster.id != agent->map->cluster)
		return;

	const char *name = agent_name_disk(agent->map, contact->hello.disk);

	if ((old_flags & HELLO_DISK_STAYS_SLOW) == 0)
		agent_log(agent, AGENT_LOG_WARN,
		          "the disk of %s is slow, so replicas and segments go to other disks if "
		          "they "
		          "can: check that disk",
		          name);
	else
		agent_log(agent, AGENT_LOG_INFO, "the disk of %s is no longer slow", name);
}

static uint64_t
get_flags(const Agent *agent, const MapMember *member)
{
	if (member->disk == agent->self.disk)
		return speed_get_flags(&agent->speed);

	const Contact *contact = roster_find_member(&agent->roster, agent->map, member->disk);

	return contact != NULL ? contact->hello.flags : 0;
}

bool
agent_is_disk_slow(const Agent *agent, const MapMember *member)
{
	return (get_flags(agent, member) & HELLO_DISK_IS_SLOW) != 0;
}

bool
agent_does_disk_stay_slow(const Agent *agent, const MapMember *member)
{
	return (get_flags(agent, member) & HELLO_DISK_STAYS_SLOW) != 0;
}

bool
agent_needs_slow_voter(const Agent *agent)
{
	unsigned n_voters = 0, n_heard = 0, n_slow = 0;

	for (unsigned i = 0; agent->map != NULL && i < agent->map->n_members; i++) {
		const MapMember *member = &agent->map->members[i];

		n_voters += member->votes;
		n_heard += member->votes && agent_guess(agent, member) == AGENT_MEMBER_UP;
		n_slow += member->votes && agent_is_disk_slow(agent, member);
	}
	return n_heard > n_voters / 2 && n_heard - n_slow <= n_voters / 2;
}
