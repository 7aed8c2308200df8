/* SPDX-License-Identifier: Apache-2.0 */
/* agent_status.c - tracks the node's phase, the reason why clients wait, and slow disks */
#include "agent/agent_priv.h"

#define BIT(n) (1u << (n))

/* ---- the phase ---- */

static void
set_phase(Agent *agent, AgentPhase next, const char *why)
{
	static const unsigned may_follow[] = {
		[AGENT_JOINING] = BIT(AGENT_SERVING) | BIT(AGENT_STOPPING),
		[AGENT_SERVING] = BIT(AGENT_JOINING) | BIT(AGENT_STOPPING),
		[AGENT_STOPPING] = BIT(AGENT_LEAVING) | BIT(AGENT_STOPPED),
		[AGENT_LEAVING] = BIT(AGENT_STOPPED),
		[AGENT_STOPPED] = 0,
	};

	g_assert((may_follow[agent->phase] & BIT(next)) != 0);
	agent->phase = next;
	agent->self.is_stopping = next >= AGENT_STOPPING;
	agent_log(agent, next == AGENT_JOINING ? AGENT_LOG_WARN : AGENT_LOG_INFO, "this node %s",
	          why);
	if (agent->ops->on_changed != NULL)
		agent->ops->on_changed(agent->data);
}

bool
agent_hears_most_voters(const Agent *agent, uint64_t saved_version)
{
	const Map *map = agent->map;
	unsigned   n = 0, n_heard = 0;

	for (unsigned i = 0; agent->builtin != NULL && i < map->n_members; i++) {
		const MapMember *member = &map->members[i];
		const Contact   *contact =
			roster_find_disk(&agent->roster, map->cluster, member->disk);

		n += member->votes;
		n_heard += member->votes &&
		           (member->disk == agent->self.disk ||
		            (contact != NULL && contact->hello.saved_version >= saved_version));
	}
	return agent->builtin == NULL || n_heard > n / 2;
}

bool
agent_has_quorum(const Agent *agent)
{
	return agent->store_problem == NULL && agent_hears_most_voters(agent, 0);
}

static void
look_for_successor(Agent *agent)
{
	Successor successor =
		placement_find_successor(&agent->self, agent->map, agent->self.has_disk);

	if (successor == SUCCESSOR_NONE && !placement_seeks_refuge(&agent->self, agent->map))
		set_phase(agent, AGENT_STOPPED,
		          "keeps its sessions and remains a member, as no other one can take them");
	else if (successor == SUCCESSOR_HEARD && agent->phase == AGENT_STOPPING)
		set_phase(agent, AGENT_LEAVING,
		          "hands over its vote, its replicas and its sessions");
}

static void
continue_stop(Agent *agent)
{
	const MapMember *own =
		agent->map != NULL ? map_find_disk(agent->map, agent->self.disk) : NULL;
	bool is_member = own != NULL && own->process == agent->self.process;

	if (agent->phase == AGENT_LEAVING && !is_member) {
		g_assert(agent->map != NULL);
		if (agent_hears_most_voters(agent, agent->map->version))
			set_phase(agent, AGENT_STOPPED, "has left the cluster");
	} else if (!is_member) {
		set_phase(agent, AGENT_STOPPED, "stops before it has joined");
	} else if (agent->is_stop_prepared) {
		set_phase(agent, AGENT_STOPPED,
		          "keeps its sessions and remains a member, as the whole cluster stops");
	} else if (agent->roster.now_ms >= agent->leave_ms || agent->map->n_members == 1) {
		look_for_successor(agent);
	}
}

void
agent_stop(Agent *agent, int64_t within_ms, int64_t now_ms)
{
	if (agent->phase >= AGENT_STOPPING)
		return;
	roster_set_time(&agent->roster, now_ms);
	agent->stop_within_ms = within_ms;
	if (agent->has_applied)
		return;
	agent->leave_ms = now_ms + MIN(agent->roster.ack_timeout_ms, within_ms / 4);
	set_phase(agent, AGENT_STOPPING, "stops");
	agent_greet(agent, 0);
}

bool
agent_prepare_stop(Agent *agent, bool is_prepared)
{
	if (is_prepared == agent->is_stop_prepared)
		return true;
	if (is_prepared && agent->phase != AGENT_SERVING)
		return false;
	agent->is_stop_prepared = is_prepared;
	agent_log(agent, is_prepared ? AGENT_LOG_WARN : AGENT_LOG_INFO, "%s",
	          is_prepared ? AGENT_STOP_IS_PREPARED
	                      : "the stop of the whole cluster is cancelled");
	return true;
}

bool
agent_is_stop_prepared(const Agent *agent)
{
	return agent->is_stop_prepared;
}

static bool
does_stay(const Agent *agent, const MapMember *member)
{
	if (member == NULL || member->disk == agent->self.disk || member->is_leaving)
		return false;

	const Contact *last = roster_find_last(&agent->roster, member->disk);

	return last != NULL && (last->hello.flags & HELLO_STOPPING) == 0 &&
	       agent_guess(agent, member) != AGENT_MEMBER_DEAD;
}

bool
agent_is_indispensable(const Agent *agent)
{
	const Map *map = agent->map;
	unsigned   n_voters = 0, n_staying = 0;
	bool       votes = false;

	if (agent->phase != AGENT_LEAVING)
		return false;
	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapCopies *copies = &map->journals[i].in_sync;
		bool             is_needed = map_copies_has(copies, agent->self.disk);

		for (unsigned k = 0; is_needed && k < copies->n; k++)
			is_needed = !does_stay(agent, map_find_disk(map, copies->disks[k]));
		if (is_needed)
			return true;
	}
	for (unsigned i = 0; agent->builtin != NULL && i < map->n_members; i++) {
		const MapMember *member = &map->members[i];

		n_voters += member->votes;
		n_staying += member->votes && does_stay(agent, member);
		votes |= member->votes && member->disk == agent->self.disk;
	}
	return votes && n_staying <= n_voters / 2;
}

bool
agent_has_applied(const Agent *agent)
{
	return agent->has_applied;
}

AgentPhase
agent_get_phase(const Agent *agent)
{
	return agent->phase;
}

/* ---- the hold: the reason why acknowledgements wait, or clients are refused ---- */

static bool
has_lasted(const Agent *agent, int64_t since_ms)
{
	return agent->roster.now_ms - since_ms >= agent->roster.ack_timeout_ms;
}

/* Returns the disk of a listed replica whose node is silent or delays acknowledgements, or 0. */
static uint64_t
find_obstacle(const Agent *agent, const Holding *own)
{
	const MapJournal *entry =
		agent->map != NULL ? map_find_journal(agent->map, own->journal) : NULL;

	for (unsigned i = 0; entry != NULL && i < entry->in_sync.n; i++) {
		uint64_t disk = entry->in_sync.disks[i];

		if (disk != agent->self.disk &&
		    roster_find_disk(&agent->roster, agent->map->cluster, disk) == NULL)
			return disk;
	}
	return writer_get_obstacle(own->writer, agent->roster.now_ms);
}

static AgentHold
find_hold(Agent *agent)
{
	uint64_t       journal = agent_get_journal(agent);
	const Holding *own = g_hash_table_lookup(agent->by_journal, &journal);
	const Holding *compared = agent_find_compared(agent);

	agent->obstacle = own != NULL ? find_obstacle(agent, own) : 0;
	if (agent->is_disk_hung)
		return HOLD_DISK_HUNG;
	if (agent->self.awaits_room && agent->phase < AGENT_STOPPING)
		return HOLD_DISK_FULL;

	/* A node that has run alone brings a journal, but serves nobody until it has a map. */
	if (agent->map == NULL)
		own = NULL;
	if (own != NULL && agent->obstacle == 0)
		return HOLD_NONE;
	if (own == NULL && agent->phase >= AGENT_STOPPING)
		return HOLD_STOPPING;
	if (agent->n_saving != agent->n_saved && has_lasted(agent, agent->saving_ms))
		return HOLD_DISK;
	if (agent->map == NULL)
		return agent->builtin != NULL ? HOLD_FOUNDING : HOLD_MAP;
	if (agent->isolation.state == ISOLATION_ISOLATED)
		return HOLD_ISOLATED;
	if (own == NULL && compared != NULL && compared->comparison.successor == 0 &&
	    compared->comparison.awaited != 0) {
		agent->obstacle = compared->comparison.awaited;
		return HOLD_REPLICA;
	}
	if (own == NULL && plan_find_apart(&agent->self, agent->map, 0, UINT64_MAX) != NULL &&
	    plan_find_rival(&agent->self, agent->map) == NULL)
		return HOLD_CUT;
	if (own == NULL)
		return plan_find_rival(&agent->self, agent->map) != NULL ? HOLD_NAME_IN_USE
		                                                         : HOLD_MAP;
	if (agent_has_quorum(agent) &&
	    (agent->n_swaps == 0 || !has_lasted(agent, agent->asking_ms)))
		return HOLD_REPLICA;
	return agent->roster.now_ms - agent->flowing_ms >= agent->roster.takeover_after_ms
	               ? HOLD_FENCED
	               : HOLD_MAP;
}

static void
set_hold(Agent *agent, AgentHold next)
{
	g_assert(next != HOLD_NONE || agent_get_journal(agent) != 0);
	g_assert(next != HOLD_FOUNDING || agent->map == NULL);
	if (next == HOLD_NONE)
		agent->flowing_ms = agent->roster.now_ms;
	if (next == agent->hold)
		return;
	agent->hold = next;
	if (agent->ops->on_changed != NULL)
		agent->ops->on_changed(agent->data);
}

/* Logs each new reason why clients wait, except just after the start, when waiting is normal. */
static void
log_hold(Agent *agent)
{
	if (!has_lasted(agent, agent->started_ms) || agent->ops->log == NULL ||
	    (agent->hold == agent->logged_hold &&
	     (agent->hold != HOLD_FOUNDING || agent->founding == agent->logged_founding)))
		return;

	g_autofree char *text = agent_get_hold_text(agent);
	bool             is_usual = agent->hold == HOLD_NONE || agent->hold == HOLD_STOPPING;

	agent->logged_hold = agent->hold;
	agent->logged_founding = agent->founding;
	agent->ops->log(agent->data, is_usual ? AGENT_LOG_INFO : AGENT_LOG_WARN, text);
}

static void
check_way(Agent *agent)
{
	const MapMember *apart =
		agent->map != NULL
			? plan_find_apart(&agent->self, agent->map, agent->roster.takeover_after_ms,
	                                  agent->self.disk)
			: NULL;

	if (apart != NULL && !agent->gives_way && agent_get_journal(agent) != 0)
		agent_log(agent, AGENT_LOG_WARN,
		          "this node does not reach %s, although others do, so its journal fails "
		          "over if it can: check the network between the two",
		          apart->name);

	bool gave_way = agent->gives_way;

	agent->gives_way = apart != NULL || agent->room.asks;

	/* Withdraw our request for a takeover at once, or it would apply to our next journal. */
	if (gave_way && !agent->gives_way)
		agent_greet(agent, 0);
}

void
agent_update_status(Agent *agent)
{
	bool has_journal = agent_get_journal(agent) != 0;

	if (agent->phase == AGENT_JOINING && has_journal)
		set_phase(agent, AGENT_SERVING, "has its journal");
	else if (agent->phase == AGENT_SERVING && !has_journal)
		set_phase(agent, AGENT_JOINING,
		          "was taken for dead: it joins again with a new journal");
	else if (agent->phase == AGENT_STOPPING || agent->phase == AGENT_LEAVING)
		continue_stop(agent);
	if (agent->has_applied && (has_journal || agent->self.awaits_room) && agent->map != NULL &&
	    map_find_disk(agent->map, agent->self.disk) != NULL) {
		agent->has_applied = false;
		if (agent->stop_within_ms != 0)
			agent_stop(agent, agent->stop_within_ms, agent->roster.now_ms);
	}
	if (agent->map != NULL)
		isolation_update(&agent->isolation, &agent->self, agent->map,
		                 agent->phase != AGENT_JOINING);
	check_way(agent);
	set_hold(agent, find_hold(agent));
	log_hold(agent);
}

AgentHold
agent_get_hold(const Agent *agent)
{
	return agent->hold;
}

const char *
agent_get_hold_name(AgentHold hold)
{
	static const char *const names[] = {"none",     "founding",  "name_in_use", "disk",
	                                    "replica",  "map",       "fenced",      "cut",
	                                    "isolated", "disk_hung", "disk_full",   "stopping"};

	G_STATIC_ASSERT(G_N_ELEMENTS(names) == HOLD_STOPPING + 1);
	return names[hold];
}

/* Returns false, and adds nothing, if no name is known to fail. */
static bool
explain_unresolved_seeds(const Agent *agent, GString *text)
{
	size_t size = text->len;

	for (unsigned i = 0; i < agent->seeds->len; i++) {
		const AgentSeed *seed = &g_array_index(agent->seeds, AgentSeed, i);

		if (seed->is_unresolved)
			g_string_append_printf(text, " %s", seed->address);
	}
	if (text->len == size)
		return false;
	g_string_insert(text, (gssize) size, " the names of its seeds");
	g_string_append(text, " to resolve: check `seeds`, and DNS or /etc/hosts");
	return true;
}

static void
explain_silent_seeds(const Agent *agent, GString *text)
{
	const Roster *roster = &agent->roster;
	bool          does_one_gossip = false;
	bool          has_unresolved = explain_unresolved_seeds(agent, text);
	size_t        size = text->len;

	for (unsigned i = 0; i < agent->seeds->len; i++) {
		const AgentSeed *seed = &g_array_index(agent->seeds, AgentSeed, i);

		if (seed->is_mapless || seed->is_unresolved ||
		    roster_is_heard(roster, roster_find(roster, seed->process)))
			continue;
		g_string_append_printf(text, " %s", seed->address);
		does_one_gossip |= seed->process != 0;
	}
	if (has_unresolved && text->len == size) {
		g_string_append(text, ", or run `vibemqctl cluster found`");
		return;
	}
	g_string_insert(text, (gssize) size,
	                has_unresolved ? "; it also waits for an answer from"
	                               : " an answer from its seeds");
	/* A seed that answers gossip may found a cluster itself, so do not advise founding one. */
	g_string_append(text, ": start them, open these ports in the firewall, and check ");
	g_string_append(text, does_one_gossip
	                              ? "each node's peer_advertise_addr"
	                              : "`seeds` and the secret, or run `vibemqctl cluster found`");
}

static void
explain_founding(const Agent *agent, GString *text)
{
	if (agent->latest != NULL) {
		g_string_append(
			text, "this node is saving the cluster map: check its disk if this lasts");
		return;
	}
	for (unsigned i = 0; i < agent->seeds->len; i++) {
		const AgentSeed *seed = &g_array_index(agent->seeds, AgentSeed, i);

		if (!seed->is_twin)
			continue;
		g_string_printf(
			text,
			"the seed %s advertises the same address as this node, as containers on "
			"different hosts do: set gossip_advertise_addr and peer_advertise_addr "
			"of each node to addresses at which the others reach it",
			seed->address);
		return;
	}
	g_string_append(text, "this node knows no cluster, and waits for");
	if (agent->founding == FOUNDING_WAITS_FOR_NAMES) {
		if (explain_unresolved_seeds(agent, text))
			return;
		g_string_append(text, " the names of its seeds to resolve");
	} else if (agent->founding == FOUNDING_WAITS_FOR_SEEDS) {
		explain_silent_seeds(agent, text);
		return;
	} else {
		g_string_append(text, " the map of another node");
	}
	g_string_append(text, ": check `seeds` and each node's peer_advertise_addr, or run "
	                      "`vibemqctl cluster found`");
}

/* Appends the missing voters to `text`, and suggests `cluster remove` only if all are dead. */
static void
explain_majority(const Agent *agent, GString *text)
{
	const char *before = "there is no majority without ";
	bool        are_dead = true;

	for (unsigned i = 0; i < agent->map->n_members; i++) {
		const MapMember *member = &agent->map->members[i];

		if (!member->votes || agent_guess(agent, member) == AGENT_MEMBER_UP)
			continue;
		g_string_append_printf(text, "%s%s", before, member->name);
		before = ", ";
		are_dead &= agent_guess(agent, member) == AGENT_MEMBER_DEAD;
	}
	g_string_append(text, are_dead ? "; start or reconnect them, or see `vibemqctl cluster "
	                                 "remove NODE` if they are gone for good"
	                               : "; if this lasts, start or reconnect them");
}

static void
explain_map(const Agent *agent, GString *text)
{
	const Map *map = agent->map;

	g_string_append(text, agent->hold == HOLD_FENCED
	                              ? "this node is fenced until it can change the cluster map: "
	                              : "clients wait for a change of the cluster map: ");
	if (agent->store_problem != NULL) {
		g_string_append(text, agent->store_problem);
	} else if (!isolation_may_act(&agent->isolation)) {
		g_string_append(text, "this node hears too few members, and asks through the "
		                      "coordinator whether the others are alive");
	} else if (map == NULL || agent_hears_most_voters(agent, 0)) {
		g_string_append(text,
		                agent->builtin != NULL
		                        ? "the voting nodes have not agreed yet; check their disks "
		                          "if this lasts"
		                        : "the store has not answered yet; check it if this lasts");
	} else {
		explain_majority(agent, text);
	}
}

static void
explain_replica(const Agent *agent, GString *text)
{
	const char    *name = agent_name_disk(agent->map, agent->obstacle);
	const Holding *compared = agent_find_compared(agent);

	if (agent_get_journal(agent) != 0)
		g_string_printf(
			text,
			"acknowledgements wait until the replica on %s is renewed or replaced",
			name);
	else if (compared != NULL && compared->comparison.further != 0)
		g_string_printf(text,
		                "clients wait until %s, which has more of this node's journal, has "
		                "entered the cluster map and can take it over",
		                name);
	else
		g_string_printf(
			text,
			"clients wait until %s has said how much it has of this node's journal",
			name);
	g_string_append(text, "; check that node if this lasts");
}

static void
explain_cut(const Agent *agent, GString *text)
{
	const MapMember *apart = plan_find_apart(&agent->self, agent->map, 0, UINT64_MAX);

	g_string_printf(text,
	                "this node takes no clients until it reaches %s, as other nodes do: check "
	                "the network between the two",
	                apart != NULL ? apart->name : "all members");
}

char *
agent_get_hold_text(const Agent *agent)
{
	if (agent->is_stop_prepared &&
	    (agent->hold == HOLD_REPLICA || agent->hold == HOLD_MAP || agent->hold == HOLD_FENCED))
		return g_strdup(
			"clients wait for a node that is down, and " AGENT_STOP_IS_PREPARED);

	GString *text = g_string_new(NULL);

	switch (agent->hold) {
	case HOLD_NONE:
		g_string_append(text, "acknowledgements flow");
		break;
	case HOLD_FOUNDING:
		explain_founding(agent, text);
		break;
	case HOLD_NAME_IN_USE:
		g_string_printf(
			text,
			"another process is the member %s, and is not known to be dead: stop it, "
			"or give this node a name and a folder of its own",
			agent->self.name);
		break;
	case HOLD_DISK:
		g_string_append(text,
		                "clients wait until this node has saved the cluster map: check "
		                "its disk");
		break;
	case HOLD_REPLICA:
		explain_replica(agent, text);
		break;
	case HOLD_MAP:
	case HOLD_FENCED:
		explain_map(agent, text);
		break;
	case HOLD_CUT:
		explain_cut(agent, text);
		break;
	case HOLD_ISOLATED:
		g_string_append(
			text,
			"this node reaches the coordinator, but not the members that serve: check "
			"that `seeds` resolve, the network between the nodes, their secret, and "
			"their gossip_advertise_addr and peer_advertise_addr");
		break;
	case HOLD_DISK_HUNG:
		g_string_append(text,
		                "the disk of this node does not answer, so its sessions fail over "
		                "if they can: check the disk, or the server of the volume");
		break;
	case HOLD_DISK_FULL:
		g_string_append(text,
		                "the disk of this node is full, so it has given up its sessions: "
		                "free some space, and it returns by itself");
		break;
	case HOLD_STOPPING:
		g_string_append(text, "this node stops: clients have to use another one");
		break;
	}
	return g_string_free(text, false);
}

/* ---- slow disks: see speed.h ---- */

void
agent_tend_disk(Agent *agent, bool is_awaited, int64_t probe_ms, int64_t now_ms)
{
	Speed   *speed = &agent->speed;
	uint64_t flags = speed_get_flags(speed);

	if (agent->map == NULL || !agent->self.has_disk)
		return;
	roster_set_time(&agent->roster, now_ms);
	if (probe_ms != AGENT_NO_PROBE)
		speed_note_probe(speed, probe_ms, now_ms);
	is_awaited |=
		agent->n_saving != agent->n_saved && now_ms - agent->saving_ms >= AGENT_WAIT_MS;
	if (speed_update(speed, &agent->roster, agent->map, is_awaited))
		agent->ops->probe_disk(agent->data);
	if (speed_get_flags(speed) != flags || probe_ms != AGENT_NO_PROBE)
		agent_greet(agent, 0);
}

SpeedVerdict
agent_get_speed(const Agent *agent, uint64_t disk)
{
	if (disk == agent->self.disk)
		return agent->speed.verdict;

	const Contact *contact = roster_find_member(&agent->roster, agent->map, disk);

	if (contact == NULL || (contact->hello.flags & HELLO_DISK_IS_SLOW) == 0)
		return SPEED_NORMAL;
	return (contact->hello.flags & HELLO_DISK_STAYS_SLOW) != 0 ? SPEED_LASTING : SPEED_SLOW;
}

bool
agent_needs_slow_voter(const Agent *agent)
{
	unsigned n_voters = 0, n_heard = 0, n_slow = 0;

	for (unsigned i = 0; agent->map != NULL && i < agent->map->n_members; i++) {
		const MapMember *member = &agent->map->members[i];

		n_voters += member->votes;
		n_heard += member->votes && agent_guess(agent, member) == AGENT_MEMBER_UP;
		n_slow += member->votes && agent_get_speed(agent, member->disk) != SPEED_NORMAL;
	}
	return n_heard > n_voters / 2 && n_heard - n_slow <= n_voters / 2;
}
