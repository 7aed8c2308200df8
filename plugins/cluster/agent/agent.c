/* SPDX-License-Identifier: Apache-2.0 */
/* agent.c - entry points of the agent, the state machine for membership, replicas and failover */
#include "agent/agent_priv.h"

/* A node sends this many hellos (heartbeats) per ack_timeout. */
#define GREETINGS 4

/*
 * Even with a longer ack_timeout, we send GREETINGS hellos in this time. A peer with a short ack_timeout
 * would otherwise find us silent.
 */
#define GREET_WITHIN_MS 1000

static void
clear_seed(void *seed)
{
	g_free((char *) ((AgentSeed *) seed)->address);
}

static bool
check_name(const char *what, const char *name, GError **error)
{
	if (name == NULL || wire_is_name(vmq_bytes(name), MAP_MAX_NAME))
		return true;
	g_set_error(error, AGENT_ERROR, AGENT_ERROR_NAME,
	            "the %s of a node must be 1 to %d bytes of UTF-8", what, MAP_MAX_NAME);
	return false;
}

static bool
load(Agent *agent, const AgentSetup *setup, GError **error)
{
	VmqBytes vote = {0};

	if (setup->state == NULL)
		agent->carried = (MapJournal){.id = setup->found_journal, .epoch = 1};
	else if (!agent_restore(agent, setup->state, &vote, error))
		return false;
	agent_open_store(agent, setup->store);
	return agent->builtin == NULL || vote.size == 0 ||
	       builtin_unpack(agent->builtin, vote, error);
}

Agent *
agent_new(const AgentSetup *setup, const AgentOps *ops, void *data, int64_t now_ms, GError **error)
{
	if (!check_name("name", setup->name, error) || !check_name("zone", setup->zone, error))
		return NULL;

	Agent *agent = g_new0(Agent, 1);

	g_assert(setup->process != 0 && setup->n_replicas <= AGENT_MAX_REPLICAS);
	g_assert(setup->state != NULL || (setup->disk != 0 && setup->n_copies == 0));
	agent->ops = ops;
	agent->may_be_renamed = setup->may_be_renamed;
	agent->disk_lags = setup->disk_lags;
	agent->data = data;
	agent->self = (Viewpoint){.name = g_strdup(setup->name),
	                          .zone = g_strdup(setup->zone != NULL ? setup->zone : setup->name),
	                          .disk = setup->disk,
	                          .process = setup->process,
	                          .has_disk = setup->has_disk,
	                          .is_builtin = setup->store == NULL,
	                          .takes_over = setup->takes_over,
	                          .n_replicas = setup->n_replicas,
	                          .roster = &agent->roster};
	roster_init(&agent->roster, setup->process, setup->ack_timeout_ms, setup->takeover_after_ms,
	            now_ms);
	agent->failovers = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	agent->out = g_byte_array_new();
	agent->removed = g_array_new(false, false, sizeof(uint64_t));
	agent->forced = g_array_new(false, false, sizeof(uint64_t));
	agent->seeds = g_array_new(false, false, sizeof(AgentSeed));
	g_array_set_clear_func(agent->seeds, clear_seed);
	agent->started_ms = agent->greeted_ms = agent->flowing_ms = now_ms;
	agent->read_ms = agent->swap_ms = now_ms;
	agent->started_wall_ms = setup->wall_ms;
	agent->join_timeout_ms = setup->join_timeout_ms;
	agent->founding = FOUNDING_WAITS_FOR_NAMES;
	agent->hold = HOLD_MAP;

	/* Force a first save, which tests the disk. No journal is opened until it has finished. */
	agent->n_changes = 1;
	if (!load(agent, setup, error)) {
		agent_free(agent);
		return NULL;
	}
	if (agent->latest == NULL && agent->carried.id != 0)
		agent->former = setup->former;
	agent->damaged_disk = setup->damaged_disk;
	agent->stopped_journal = setup->stopped_journal;
	agent_init_journals(agent, setup);
	return agent;
}

void
agent_free(Agent *agent)
{
	if (agent == NULL)
		return;
	agent_clear_outbox(agent);
	g_clear_pointer(&agent->by_journal, g_hash_table_unref);
	g_clear_pointer(&agent->holdings, g_ptr_array_unref);
	builtin_free(agent->builtin);
	roster_clear(&agent->roster);
	map_unref(agent->latest);
	map_unref(agent->saving);
	map_unref(agent->map);
	g_hash_table_unref(agent->failovers);
	g_byte_array_unref(agent->out);
	g_array_unref(agent->removed);
	g_array_unref(agent->forced);
	g_array_unref(agent->seeds);
	g_free(agent->adopted.origin);
	g_free(agent->store_problem);
	g_free((char *) agent->self.name);
	g_free((char *) agent->self.zone);
	g_free(agent);
}

void
agent_tick(Agent *agent, int64_t now_ms)
{
	roster_set_time(&agent->roster, now_ms);
	roster_update(&agent->roster, agent->map);
	if (now_ms - agent->greeted_ms >=
	    MIN(agent->roster.ack_timeout_ms, GREET_WITHIN_MS) / GREETINGS) {
		agent->greeted_ms = now_ms;
		agent_greet(agent, 0);
	}
	if (!agent->is_settled && agent->n_saved > 0 &&
	    now_ms - agent->started_ms >= agent->roster.ack_timeout_ms) {
		agent->is_settled = true;
		agent_follow_map(agent);
	} else if (agent_find_compared(agent) != NULL) {
		agent_follow_map(agent);
	}
	agent_tend_journals(agent);
	agent_update_status(agent);
	agent_ask_store(agent);
	agent_flush(agent);
}

void
agent_link_up(Agent *agent, uint64_t process, int64_t now_ms)
{
	g_assert(process != 0 && process != agent->self.process);
	roster_set_time(&agent->roster, now_ms);
	roster_set_link(&agent->roster, process, true, false);
	agent_greet(agent, process);
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		const Holding *holding = agent->holdings->pdata[i];

		if (holding->writer != NULL)
			writer_rewind(holding->writer, process);
	}
	agent_continue(agent, process);
}

void
agent_link_down(Agent *agent, uint64_t process, bool has_ended, int64_t now_ms)
{
	roster_set_time(&agent->roster, now_ms);
	roster_set_link(&agent->roster, process, false, has_ended);
}

/*
 * Returns whether to accept votes from `process`. Returns false if that process or this node runs on a copy
 * of a live member's data folder, because the same disk ID would then vote twice.
 */
static bool
may_vote_with(const Agent *agent, uint64_t process)
{
	const Roster  *roster = &agent->roster;
	const Contact *contact = roster_find(roster, process);

	return !roster_is_double(roster, agent->latest, agent->self.process, agent->self.disk) &&
	       (contact == NULL ||
	        !roster_is_double(roster, agent->latest, process, contact->hello.disk));
}

bool
agent_receive(Agent *agent, uint64_t process, VmqBytes message, int64_t now_ms)
{
	Reader in = {.rest = message};
	bool   is_valid = message.size > 0;

	roster_set_time(&agent->roster, now_ms);
	switch (reader_take_le(&in, 1)) {
	case WIRE_HELLO:
		is_valid = agent_take_hello(agent, process, &in);
		break;
	case WIRE_MAP:
		is_valid = agent_take_map(agent, &in);
		break;
	case WIRE_VOTE:
		is_valid = agent->builtin == NULL || !may_vote_with(agent, process) ||
		           builtin_receive(agent->builtin, process, &in);
		break;
	case WIRE_PART:
		is_valid = agent_take_part(agent, process, &in);
		break;
	case WIRE_RECEIPT:
		is_valid = agent_take_receipt(agent, process, &in);
		break;
	default:
		break;
	}
	agent_flush(agent);
	return is_valid;
}

void
agent_set_seeds(Agent *agent, bool are_resolved, const AgentSeed *seeds, unsigned n)
{
	agent->are_seeds_resolved = are_resolved;
	g_array_set_size(agent->seeds, 0);
	for (unsigned i = 0; i < n; i++) {
		AgentSeed seed = seeds[i];

		seed.address = g_strdup(seed.address);
		g_array_append_val(agent->seeds, seed);
	}
}

AgentRemoval
agent_check_removal(const Agent *agent, const char *name, bool force)
{
	const Map       *map = agent->map;
	const MapMember *member = map != NULL ? map_find_name(map, name) : NULL;

	if (member == NULL)
		return map != NULL && map_find_known_disk(map, name) != 0 ? AGENT_REMOVING
		                                                          : AGENT_NO_SUCH_MEMBER;
	if (member->disk == agent->self.disk || !roster_is_member_dead(&agent->roster, map, member))
		return AGENT_MEMBER_ANSWERS;
	if (!force && !agent_hears_most_voters(agent, 0))
		return AGENT_NO_MAJORITY;
	if (!force && plan_find_dependent(map, member->disk) != NULL)
		return AGENT_HAS_LAST_COPY;
	return AGENT_REMOVING;
}

AgentRemoval
agent_remove(Agent *agent, const char *name, bool force)
{
	AgentRemoval result = agent_check_removal(agent, name, force);

	if (result != AGENT_REMOVING)
		return result;

	uint64_t disk = map_find_known_disk(agent->map, name);

	g_array_append_val(agent->removed, disk);
	if (force)
		g_array_append_val(agent->forced, disk);
	agent->swap_ms = agent->roster.now_ms;
	return AGENT_REMOVING;
}

uint64_t
agent_find_process(const Agent *agent, uint64_t disk)
{
	const MapMember *member = agent->map != NULL ? map_find_disk(agent->map, disk) : NULL;

	if (member == NULL)
		return 0;
	if (disk == agent->self.disk)
		return agent->self.process;

	const Contact *contact = roster_find_last(&agent->roster, disk);

	/* Copied folders share a disk ID. Prefer the process in the map, as long as it is heard. */
	if (contact == NULL ||
	    roster_is_heard(&agent->roster, roster_find(&agent->roster, member->process)))
		return member->process;
	return contact->process;
}

uint64_t
agent_find_heard(const Agent *agent, const MapMember *member, bool *is_stopping)
{
	if (member->disk == agent->self.disk) {
		*is_stopping = agent->self.is_stopping;
		return agent->self.process;
	}

	const Contact *contact = roster_find_member(&agent->roster, agent->map, member->disk);

	*is_stopping = contact != NULL && (contact->hello.flags & HELLO_STOPPING) != 0;
	return contact != NULL ? contact->process : 0;
}

void
agent_set_has_segments(Agent *agent, bool has_segments)
{
	agent->has_segments = has_segments;
}

void
agent_set_disk_hung(Agent *agent, bool is_hung)
{
	/* The other nodes may have hung on the same storage, so restart their failure timeouts. */
	if (agent->is_disk_hung && !is_hung)
		roster_forgive(&agent->roster);
	agent->is_disk_hung = is_hung;
}

void
agent_set_takes_over(Agent *agent, bool takes_over)
{
	agent->self.takes_over = takes_over;
}

bool
agent_should_list_replica(const Agent *agent)
{
	return agent->self.n_replicas > 0 && agent->map->n_members > 1 &&
	       placement_may_fail_over(&agent->self, agent->map);
}

bool
agent_awaits_repair(const Agent *agent)
{
	const Map *map = agent->map;

	if (map == NULL || !placement_may_fail_over(&agent->self, map))
		return false;
	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapJournal *entry = &map->journals[i];
		unsigned          n_alive = 0;

		for (unsigned k = 0; k < entry->in_sync.n; k++) {
			const MapMember *member = map_find_disk(map, entry->in_sync.disks[k]);

			n_alive +=
				member != NULL && agent_guess(agent, member) != AGENT_MEMBER_DEAD;
		}
		if (n_alive == 1 && !map_copies_has(&entry->in_sync, agent->self.disk) &&
		    (entry->in_sync.n > 1 || entry->state == MAP_DRAINING))
			return true;
	}
	return false;
}

const char *
agent_get_store_problem(const Agent *agent)
{
	return agent->store_problem;
}

uint64_t
agent_get_disk(const Agent *agent)
{
	return agent->self.disk;
}

const Map *
agent_get_map(const Agent *agent)
{
	return agent->map;
}
