/* SPDX-License-Identifier: Apache-2.0 */
/* agent_store.c - learns new cluster maps, and proposes the next by compare-and-swap (a *swap*) */
#include "agent/agent_priv.h"
#include "store/map_codec.h"

/* The pause before a swap is retried is RETRY_MS plus jitter, and doubles up to DOUBLINGS times. */
#define RETRY_MS  200
#define DOUBLINGS 4

/*
 * Used instead of DOUBLINGS if the majority needs a voter with a slow disk. Each retry aborts the
 * running ballot, so quick retries would never leave that voter time to answer.
 */
#define SLOW_DOUBLINGS 9

/* One step of a Paxos ballot (store/builtin.h) may take as long as this many saves of the state. */
#define SAVES_PER_STEP 4

/* An external store is polled every READ_EVERY * ack_timeout. Peers send new maps sooner. */
#define READ_EVERY 3

/* ---- other nodes ---- */

static void
send_map(Agent *agent, uint64_t process)
{
	uint64_t numbers[] = {agent->latest->cluster, agent->latest->version};

	g_byte_array_set_size(agent->out, 0);
	wire_put(agent->out, WIRE_MAP, 1);
	wire_put_numbers(agent->out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(agent->out, wire_view(agent->latest->encoded));
	agent_send_out(agent, process);
}

bool
agent_take_hello(Agent *agent, uint64_t process, Reader *in)
{
	bool was_heard = roster_is_heard(&agent->roster, roster_find(&agent->roster, process));
	const Contact  *contact = roster_take_hello(&agent->roster, process, in);
	FoundingCluster own = founding_describe(agent->latest);

	if (contact == NULL)
		return false;

	FoundingCluster other = contact->hello.cluster;

	/* A newly heard node may complete a quorum, so retry a swap soon. */
	if (!was_heard)
		agent->swap_ms = MIN(agent->swap_ms, agent->roster.now_ms + RETRY_MS);

	/* Withdraw a proposal made in a minority: its "dead" nodes may only have been cut off. */
	if (!was_heard && agent->roster.is_minority && agent->builtin != NULL)
		agent_withdraw_swaps(agent);
	if (own.id == 0)
		return true;
	agent_hear_of_loss(agent, roster_find(&agent->roster, process));
	if (agent_find_compared(agent) != NULL ||
	    (!was_heard && contact->hello.disk == agent->self.disk && agent->n_saved > 0))
		agent_follow_map(agent);
	if (other.id == own.id ? contact->hello.version < agent->latest->version
	                       : agent->builtin != NULL && founding_gives_way(other, own))
		send_map(agent, process);
	if (other.id != 0 && other.id != own.id && other.id != agent->foreign &&
	    (agent->builtin == NULL || (own.was_shared && other.was_shared))) {
		agent->foreign = other.id;
		agent_log(agent, AGENT_LOG_ERROR,
		          "a node of another cluster (%016" G_GINT64_MODIFIER "x) answers, and "
		          "clusters do not merge: give them different seeds, or start the nodes of "
		          "one "
		          "of them with empty folders",
		          other.id);
	}
	return true;
}

/* ---- learning ---- */

static void
set_problem(Agent *agent, const char *problem)
{
	if (g_strcmp0(problem, agent->store_problem) == 0)
		return;
	g_free(agent->store_problem);
	agent->store_problem = g_strdup(problem);
	if (problem != NULL)
		agent_log(agent, AGENT_LOG_WARN, "no failover is possible: %s", problem);
	else
		agent_log(agent, AGENT_LOG_INFO, "the cluster map can be used again");
}

static void
learn(Agent *agent, const Map *map)
{
	agent_check_former(agent, map);

	if (agent->carried.id != 0 && map_find_journal(map, agent->carried.id) != NULL)
		agent->carried.id = 0;
	roster_note_writers(&agent->roster, agent->latest, map);
	map_set(&agent->latest, map);
	agent_compare_maps(agent);
	agent_note_giving_up(agent);
	agent->n_changes++;
	agent->n_swaps = 0;
	agent->swap_ms = agent->roster.now_ms;
	agent->fresh_id = 0;
	if (agent->builtin != NULL) {
		builtin_set_base(agent->builtin, map);
		set_problem(agent, NULL);
	}
	if (agent->ops->on_learned != NULL)
		agent->ops->on_learned(agent->data, map);
}

/* Returns whether `map` cannot descend from `known`, for example because an epoch went back. */
static bool
contradicts(const Map *map, const Map *known)
{
	for (unsigned i = 0; i < known->n_journals; i++) {
		const MapJournal *was = &known->journals[i];
		const MapJournal *is = map_find_journal(map, was->id);

		if (is != NULL && (is->epoch < was->epoch ||
		                   (is->epoch == was->epoch && is->writer != was->writer)))
			return true;
	}
	return map_is_of_other_history(map, known);
}

/* Rejects a map that contradicts ours, as following it could delete our copies of journals. */
static bool
check_history(Agent *agent, const Map *map)
{
	if (agent->latest == NULL || !contradicts(map, agent->latest))
		return true;
	set_problem(agent,
	            "the cluster map contradicts the one of this node, as after a restore, a "
	            "forced removal or the loss of most voters: keep this node's folder for "
	            "its messages, and start it with an empty one");
	return false;
}

static bool
may_change_cluster(const Agent *agent, const Map *other)
{
	const Map *own = agent->latest;

	if (agent->builtin == NULL ||
	    !founding_gives_way(founding_describe(own), founding_describe(other)))
		return false;
	if (own == NULL || !builtin_has_accepted(agent->builtin) || own->n_members == 0)
		return true;

	/*
	 * Our map shows only the cluster's founder. But we have voted for a next map, which may have added a
	 * second member, and a cluster with two members must not be given up. So we leave for `other` in just
	 * two cases. Either the founder has moved there. Or the founder is dead, and `other` has had several
	 * members: such a cluster never joins ours, so we would wait for ever.
	 */
	const MapMember *first = &own->members[0];

	return roster_find_disk(&agent->roster, other->cluster, first->disk) != NULL ||
	       (other->was_shared && first->disk != agent->self.disk &&
	        roster_is_member_dead(&agent->roster, own, first));
}

static void
change_cluster(Agent *agent, const Map *other)
{
	for (unsigned i = 0; agent->latest != NULL && i < agent->latest->n_journals; i++) {
		const MapJournal *entry = &agent->latest->journals[i];

		if (entry->writer_disk == agent->self.disk)
			agent->carried = (MapJournal){.id = entry->id, .epoch = entry->epoch};
	}
	agent->adding_in = 0;
	learn(agent, other);
}

bool
agent_take_map(Agent *agent, Reader *in)
{
	g_autoptr(GError) error = NULL;
	uint64_t cluster = wire_take(in);
	uint64_t version = wire_take(in);
	VmqBytes bytes = wire_take_bytes(in);
	bool     is_own = agent->latest != NULL && agent->latest->cluster == cluster;

	if (in->why != NULL || (is_own && version <= agent->latest->version))
		return in->why == NULL;

	g_autoptr(Map) map = map_decode(bytes, &error);

	if (map == NULL) {
		set_problem(agent, error->message);
		return error->code == MAP_ERROR_LATER_VERSION;
	}
	if (map->cluster != cluster || map->version != version)
		return false;
	if (is_own && check_history(agent, map))
		learn(agent, map);
	else if (!is_own && may_change_cluster(agent, map))
		change_cluster(agent, map);
	return true;
}

static void
on_answer(void *data, uint64_t known, const Map *map, const GError *error)
{
	Agent *agent = data;

	/*
	 * A roll call (isolation.h) counts as unanswered only after several reads have found the map
	 * unchanged. Count such a read. An error restarts the count.
	 */
	if (error != NULL || (map != NULL && map->version == known))
		isolation_note_store(&agent->isolation, error == NULL, agent->roster.now_ms);
	if (error != NULL) {
		set_problem(agent, error->message);
		return;
	}
	if (map != NULL && agent->latest != NULL && map->cluster != agent->latest->cluster) {
		set_problem(agent,
		            "the store has the map of another cluster: give each cluster a key "
		            "of its own, or delete that map and run `vibemqctl cluster restore`");
		return;
	}
	if ((map != NULL ? map->version : 0) < known) {
		agent->is_store_behind = true;
		set_problem(agent,
		            "the store has lost the cluster map, or has an older one than this "
		            "node, as after a restore from a backup: put the latest map back "
		            "with `vibemqctl cluster restore`");
		return;
	}
	agent->is_store_empty = map == NULL;
	if (agent->latest != NULL &&
	    (map == NULL || map->version < agent->latest->version || !check_history(agent, map)))
		return;
	if (map != NULL && map->call != 0 && map->answerer == 0)
		agent->swap_ms = MIN(agent->swap_ms, agent->roster.now_ms + RETRY_MS);
	agent->is_store_behind = false;
	set_problem(agent, NULL);
	if (map == NULL || (agent->latest != NULL && map->version == agent->latest->version))
		return;
	learn(agent, map);
	if (map->version == known + 1)
		send_map(agent, 0);
	if (agent->builtin == NULL)
		agent_flush(agent);
}

static unsigned
count_doublings(const Agent *agent)
{
	return agent_needs_slow_voter(agent) ? SLOW_DOUBLINGS : DOUBLINGS;
}

/*
 * Called when this node's vote in the built-in store changes. Marks the vote to be saved. Also postpones our
 * own swap: a Paxos ballot is running, and slow nodes would otherwise keep aborting each other's ballots.
 */
static void
on_vote_changed(void *data)
{
	Agent  *agent = data;
	int64_t step_ms = MIN(SAVES_PER_STEP * agent->save_takes_ms,
	                      RETRY_MS << (count_doublings(agent) - 1));

	agent->n_changes++;
	agent->swap_ms = MAX(agent->swap_ms, agent->roster.now_ms + step_ms);
}

static void
on_vote(void *data, uint64_t process, VmqBytes message)
{
	agent_post(data, process, message);
}

void
agent_open_store(Agent *agent, Store *store)
{
	static const BuiltinOps ops = {.changed = on_vote_changed, .send = on_vote};

	if (store == NULL) {
		agent->builtin = builtin_new(agent->self.name, agent->self.disk,
		                             agent->self.process, &ops, agent);
		builtin_do_without(agent->builtin, agent->forced);
		if (agent->latest != NULL)
			builtin_set_base(agent->builtin, agent->latest);
		store = builtin_get_store(agent->builtin);
	}
	agent->store = store;
	store->on_answer = on_answer;
	store->data = agent;
}

/* ---- proposing ---- */

static uint64_t
draw_id(Agent *agent)
{
	uint64_t id = agent->ops->random(agent->data);

	return id != 0 ? id : 1;
}

static PlanInput
describe(Agent *agent, const Map *map)
{
	if (agent->fresh_id == 0 && agent->ops->draw_journal != NULL)
		agent->fresh_id = agent->ops->draw_journal(agent->data);
	if (agent->fresh_id == 0)
		agent->fresh_id = draw_id(agent);
	return (PlanInput){
		.self = &agent->self,
		.map = map,
		.holdings = agent->by_journal,
		.goal = agent->phase == AGENT_LEAVING    ? PLAN_LEAVE
	                : agent->phase == AGENT_STOPPING ? PLAN_STOP
	                                                 : PLAN_STAY,
		.is_settled = agent->is_settled,
		.needs_version = agent->adding_in > map->version ||
	                         (!map->was_shared && agent->builtin != NULL &&
	                          builtin_has_accepted(agent->builtin)),
		.fresh_id = agent->fresh_id,
		.carried = agent->carried.id != 0 ? &agent->carried : NULL,
		.adopted = agent->adopted.id != 0 ? &agent->adopted : NULL,
		.removed = agent->removed,
		.forced = agent->forced,
		.has_segments = agent->has_segments,
		.needs_member = agent->ops->needs_member,
		.data = agent->data,
	};
}

static bool
seal(Agent *agent, Map *draft)
{
	g_autoptr(GError) error = NULL;
	unsigned pause_ms = RETRY_MS << MIN(agent->n_swaps, count_doublings(agent));

	agent->swap_ms = agent->roster.now_ms + pause_ms + (int64_t) (draw_id(agent) % pause_ms);
	if (agent->n_swaps++ == 0)
		agent->asking_ms = agent->roster.now_ms;
	if (map_seal(draft, &error))
		return true;
	set_problem(agent, error->message);
	return false;
}

static FoundingView
look_around(const Agent *agent)
{
	const Roster *roster = &agent->roster;
	FoundingView  view = {.are_seeds_resolved = agent->are_seeds_resolved,
	                      .n_addresses = agent->seeds->len,
	                      .is_late =
	                              roster->now_ms - agent->started_ms >= agent->join_timeout_ms,
	                      .has_disk = agent->self.has_disk,
	                      .is_lowest = true};

	for (unsigned i = 0; i < agent->seeds->len; i++) {
		const AgentSeed *seed = &g_array_index(agent->seeds, AgentSeed, i);

		view.has_mapless_seed |= seed->is_mapless;
		view.n_answers += seed->is_mapless ||
		                  roster_is_heard(roster, roster_find(roster, seed->process));
	}
	for (unsigned i = 0; i < roster->contacts->len; i++) {
		const Contact *contact = roster->contacts->pdata[i];

		if (!roster_is_heard(roster, contact))
			continue;
		view.is_cluster_known |= contact->hello.cluster.id != 0;
		view.is_lowest &= agent->self.disk < contact->hello.disk;
	}
	return view;
}

bool
agent_found(Agent *agent)
{
	agent->must_found = agent->latest == NULL && !look_around(agent).is_cluster_known;
	return agent->must_found;
}

static void
try_founding(Agent *agent)
{
	FoundingView view = look_around(agent);

	agent->founding = founding_decide(&view);

	/* We were in a cluster before. Give it join_timeout to find us, as we may have no seeds. */
	if (agent->founding == FOUNDING_NOW && agent->former.exists && !view.is_late)
		agent->founding = FOUNDING_WAITS_FOR_FOUNDER;
	if (agent->phase >= AGENT_STOPPING || view.is_cluster_known ||
	    (agent->builtin != NULL ? agent->founding != FOUNDING_NOW && !agent->must_found
	                            : !agent->is_store_empty || !agent->is_settled))
		return;

	uint64_t age_ms = (uint64_t) (agent->roster.now_ms - agent->started_ms);
	g_autoptr(Map) empty = map_new(draw_id(agent), agent->started_wall_ms + age_ms);
	PlanInput input = describe(agent, empty);
	g_autoptr(Map) first = plan_first(&input);

	if (!seal(agent, first))
		return;
	agent->has_applied = true;
	if (agent->builtin != NULL)
		learn(agent, first);
	else
		agent_post_swap(agent, first);
}

/*
 * Makes acknowledgements wait for the replicas that the map `next` lists. Call it before proposing `next`,
 * because a swap can succeed without our learning of it. If `next` adds a replica, its version is saved in
 * `adding_in`, so that the node still knows of the proposal after a restart.
 */
static void
expect_copies(Agent *agent, const Map *next)
{
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		Holding          *holding = agent->holdings->pdata[i];
		const MapJournal *entry = map_find_journal(next, holding->journal);
		const MapJournal *old = map_find_journal(agent->map, holding->journal);

		if (holding->writer == NULL || entry == NULL || old == NULL)
			continue;
		for (unsigned k = 0; k < entry->in_sync.n && agent->adding_in != next->version;
		     k++) {
			if (!map_copies_has(&old->in_sync, entry->in_sync.disks[k])) {
				agent->adding_in = next->version;
				agent->n_changes++;
			}
		}
		holding->is_only = holding->is_only && entry->in_sync.n == 1;
		writer_expect(holding->writer, &entry->in_sync, next->version);
	}
}

/* Returns whether the external store may have been rolled back. A swap would then fork the map. */
static bool
should_not_swap(const Agent *agent)
{
	for (unsigned i = 0; i < agent->roster.contacts->len; i++) {
		const Contact *contact = agent->roster.contacts->pdata[i];

		if (((contact->hello.flags & HELLO_STORE_IS_BEHIND) != 0 ||
		     contact->hello.version > agent->latest->version) &&
		    contact->hello.cluster.id == agent->latest->cluster &&
		    roster_is_heard(&agent->roster, contact))
			return true;
	}
	return agent->is_store_behind;
}

AgentRestore
agent_restore_store(Agent *agent, bool force)
{
	const Map *map = agent->latest;

	if (agent->store->ops->restore == NULL)
		return AGENT_STORE_IS_BUILTIN;
	if (agent->store_problem == NULL)
		return AGENT_STORE_IS_SOUND;
	for (unsigned i = 0; i < agent->roster.contacts->len; i++) {
		const Hello *hello = &((const Contact *) agent->roster.contacts->pdata[i])->hello;

		if (hello->cluster.id == map->cluster && hello->version > map->version &&
		    (!force || roster_is_heard(&agent->roster, agent->roster.contacts->pdata[i])))
			return AGENT_LATER_MAP_IS_KNOWN;
	}
	for (unsigned i = 0; i < map->n_members && !force; i++)
		if (map->members[i].disk != agent->self.disk &&
		    roster_find_disk(&agent->roster, map->cluster, map->members[i].disk) == NULL)
			return AGENT_MEMBER_IS_SILENT;
	agent->store->ops->restore(agent->store, map);
	return AGENT_RESTORING;
}

void
agent_ask_store(Agent *agent)
{
	int64_t now_ms = agent->roster.now_ms;

	if (now_ms >= agent->read_ms) {
		agent->read_ms = now_ms + agent->roster.ack_timeout_ms *
		                                  (agent->latest != NULL ? READ_EVERY : 1);
		agent->store->ops->read(agent->store,
		                        agent->latest != NULL ? agent->latest->version : 0);
	}
	if (now_ms < agent->swap_ms || agent->n_saved != agent->n_changes ||
	    agent->phase == AGENT_STOPPED || agent->is_disk_hung)
		return;
	if (agent->latest == NULL) {
		try_founding(agent);
		return;
	}
	agent_forget_removals(agent);

	PlanInput input = describe(agent, agent->map);
	bool      may_swap = !should_not_swap(agent);
	g_autoptr(Map) next =
		may_swap ? isolation_plan(&agent->isolation, &agent->self, agent->map) : NULL;

	if (next == NULL && may_swap && isolation_may_act(&agent->isolation) &&
	    !agent->is_stop_prepared)
		next = plan_next(&input);
	if (next != NULL && agent->builtin != NULL)
		map_set_parent(next, agent->map);
	if (next == NULL) {
		agent->n_swaps = 0;
	} else if (seal(agent, next)) {
		agent->has_applied |= map_find_disk(agent->map, agent->self.disk) == NULL &&
		                      map_find_disk(next, agent->self.disk) != NULL &&
		                      agent->phase < AGENT_STOPPING;
		expect_copies(agent, next);
		agent_post_swap(agent, next);
	}
}
