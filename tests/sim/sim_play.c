/* SPDX-License-Identifier: Apache-2.0 */
/* sim_play.c - random faults, and the operator who comes afterwards */
#include "sim_priv.h"

typedef enum {
	FAULT_ISOLATE,
	FAULT_SPLIT,
	FAULT_CUT_SOME,
	FAULT_ONE_WAY,
	FAULT_REJECT,
	FAULT_CLOG,
	FAULT_DELAY,
	FAULT_FREEZE,
	FAULT_SLOW_DISK,
	FAULT_HUNG_DISK,
	FAULT_STORE,
	FAULT_KILL,
	FAULT_POWER,
	FAULT_STOP,
	FAULT_SCALE_UP,
	FAULT_SCALE_DOWN,
	FAULT_ALL_DOWN, /* the rare ones begin here */
	FAULT_WIPE,
	FAULT_NEW_NAME,
	FAULT_NO_DNS,
	N_FAULTS
} Fault;

static unsigned
get_existing(const Sim *sim)
{
	unsigned nodes = 0;

	for (unsigned i = 0; i < SIM_NODES; i++)
		nodes |= sim->nodes[i].exists ? NODE(i) : 0;
	return nodes;
}

static unsigned
count_staying(const Sim *sim)
{
	unsigned n = 0;

	for (unsigned i = 0; i < SIM_NODES; i++)
		n += sim->nodes[i].exists && !sim->nodes[i].is_leaving_for_good;
	return n;
}

static unsigned
pick_one(Sim *sim, unsigned nodes)
{
	for (unsigned n = sim_below(sim, (unsigned) __builtin_popcount(nodes)); n > 0; n--)
		nodes &= nodes - 1;
	return nodes & -nodes;
}

static unsigned
pick_some(Sim *sim)
{
	unsigned one = pick_one(sim, get_existing(sim));

	return one | (sim_below(sim, ALL_NODES + 1) & get_existing(sim));
}

static void
end_all(Sim *sim, int64_t ms)
{
	SimEnd how = sim_below(sim, 2) == 0 ? SIM_POWER : SIM_STOP;

	for (unsigned i = 0; i < SIM_NODES; i++)
		sim_end(sim, NODE(i), how, 1 + sim_below(sim, (unsigned) ms));
}

/* Faults of links. */
static void
disturb(Sim *sim, Fault fault, unsigned one, int64_t ms)
{
	unsigned some = pick_some(sim), others = pick_some(sim);

	if (fault == FAULT_ISOLATE) {
		sim_cut(sim, one, ~one, ms);
		if (sim_below(sim, 2) == 0)
			sim_fail_store(sim, one, STORE_AWAY, ms);
	} else if (fault == FAULT_SPLIT) {
		sim_cut(sim, some, ~some, ms);
	} else if (fault == FAULT_CUT_SOME) {
		sim_cut(sim, one, some, ms);
	} else if (fault == FAULT_ONE_WAY) {
		sim_cut_one_way(sim, some, others, ms);
	} else if (fault == FAULT_REJECT) {
		sim_reject(sim, one, sim_below(sim, 2) == 0 ? ~one : some, ms);
	} else if (fault == FAULT_CLOG) {
		sim_clog(sim, sim_below(sim, 2) == 0 ? one : some, ms);
	} else {
		sim_delay(sim, some, ms);
	}
}

/* False: this fault is not possible now. */
static bool
play(Sim *sim, Fault fault)
{
	unsigned one = pick_one(sim, get_existing(sim));
	unsigned few = sim_below(sim, 6) == 0 ? pick_some(sim) : one;
	unsigned free_place = pick_one(sim, ALL_NODES & ~get_existing(sim));
	int64_t  ms = 50 + sim_below(sim, sim_below(sim, 2) == 0 ? 2000 : 12000);

	if (fault <= FAULT_DELAY) {
		disturb(sim, fault, one, ms);
	} else if (fault == FAULT_FREEZE) {
		sim_freeze(sim, few, ms);
	} else if (fault == FAULT_SLOW_DISK) {
		sim_slow_disk(sim, few, ms);
	} else if (fault == FAULT_HUNG_DISK) {
		sim_hang_disk(sim, few, ms);
	} else if (fault == FAULT_STORE && sim->config.is_external) {
		unsigned some = pick_some(sim);

		sim_fail_store(sim, some, sim_below(sim, 2) == 0 ? STORE_LATE : sim_below(sim, 3),
		               2 * ms);
	} else if ((fault == FAULT_KILL || fault == FAULT_POWER || fault == FAULT_STOP) &&
	           (few & sim_get_running(sim)) != 0) {
		sim_end(sim, few,
		        fault == FAULT_KILL    ? SIM_KILL
		        : fault == FAULT_POWER ? SIM_POWER
		                               : SIM_STOP,
		        ms);
	} else if (fault == FAULT_SCALE_UP && free_place != 0) {
		sim_start(sim, free_place);
	} else if (fault == FAULT_SCALE_DOWN && count_staying(sim) > 2) {
		sim_scale_down(sim, one);
	} else if (fault == FAULT_ALL_DOWN) {
		end_all(sim, ms);
	} else if (fault == FAULT_WIPE && (one & sim_get_running(sim)) != 0) {
		sim_end(sim, one, SIM_WIPE, ms);
	} else if (fault == FAULT_NEW_NAME) {
		sim_destroy(sim, one);
		sim_start(sim, free_place != 0 ? free_place : one);
	} else if (fault == FAULT_NO_DNS && !sim->config.is_external) {
		sim_lose_dns(sim, ms);
	} else {
		return false;
	}
	return true;
}

/* ---- the operator ---- */

static bool
has_running_name(const Sim *sim, const char *name)
{
	for (unsigned i = 0; i < SIM_NODES; i++)
		if (sim->nodes[i].process != 0 && strcmp(sim->nodes[i].name, name) == 0)
			return true;
	return false;
}

static bool
has_whole_copy(Sim *sim, const MapJournal *entry)
{
	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		const Node *node = sim_find_disk(sim, entry->in_sync.disks[i]);
		const Copy *copy = node != NULL ? sim_find_copy(node, entry->id) : NULL;

		if (node != NULL && (copy == NULL || !copy->is_damaged))
			return true;
	}
	return false;
}

/* With `sync: 1s`, a writer that cannot read its copy waits for all others that may be as long. */
static bool
awaits_destroyed_copy(Sim *sim, const MapJournal *entry)
{
	const Node *writer = sim_find_disk(sim, entry->writer_disk);
	const Copy *copy = writer != NULL ? sim_find_copy(writer, entry->id) : NULL;

	if (!sim->config.disks_lag || copy == NULL || !copy->is_damaged)
		return false;
	for (unsigned i = 0; i < entry->in_sync.n; i++)
		if (sim_find_disk(sim, entry->in_sync.disks[i]) == NULL)
			return true;
	return false;
}

/* No program can know that a majority, or all whole copies of a journal, will never return. */
static bool
needs_operator(Sim *sim, const Map *map)
{
	for (unsigned i = 0; i < map->n_journals; i++)
		if (!has_whole_copy(sim, &map->journals[i]) ||
		    awaits_destroyed_copy(sim, &map->journals[i]))
			return true;
	return sim_has_lost_majority(sim, map);
}

static bool
call_operator(Sim *sim)
{
	bool has_forced = false;

	for (unsigned i = 0; i < SIM_NODES && !has_forced; i++) {
		Agent     *agent = sim->nodes[i].agent;
		const Map *map = agent != NULL ? agent_get_map(agent) : NULL;

		for (unsigned k = 0; map != NULL && k < map->n_members; k++) {
			if (has_running_name(sim, map->members[k].name) ||
			    !needs_operator(sim, map))
				continue;
			sim_trace(sim, "FORCE %s", map->members[k].name);
			has_forced |=
				agent_remove(agent, map->members[k].name, true) == AGENT_REMOVING;
		}
	}
	return has_forced;
}

/* One node makes a backup, and another one may return to its own. */
static void
travel_in_time(Sim *sim)
{
	unsigned node = sim_below(sim, SIM_NODES);
	unsigned saved = (unsigned) g_bit_nth_lsf(pick_one(sim, get_existing(sim)), -1);

	sim_back_up(sim, saved);
	sim_run(sim, sim_below(sim, 1500));
	if (sim_go_back(sim, node, 50 + sim_below(sim, 2000)))
		sim_run(sim, sim_below(sim, 4000));
}

static void
damage_a_copy(Sim *sim)
{
	const GPtrArray *copies = sim->nodes[0].copies;

	if (copies->len == 0)
		return;

	uint64_t journal = ((const Copy *) copies->pdata[sim_below(sim, copies->len)])->journal;

	if (sim_below(sim, 4) == 0)
		sim_cut_file(sim, 0, journal, 50 + sim_below(sim, 2000));
	else
		sim_flip_bit(sim, 0, journal);
}

void
sim_play(Sim *sim, unsigned n_faults)
{
	/* Runs differ in which faults they have, and in how closely these follow each other. */
	unsigned pause_ms = 300u << sim_below(sim, 5);
	uint64_t kinds = sim_random(sim) | 1 << FAULT_ISOLATE;

	kinds |= sim_random(sim);
	sim_run(sim, sim_below(sim, 4) == 0 ? 0 : 3 * SECONDS);
	while (sim->counts.n_faults < n_faults && sim->verdict == SIM_FINE) {
		Fault fault = sim_below(sim, N_FAULTS);

		if ((kinds >> fault & 1) == 0 ||
		    (fault >= FAULT_ALL_DOWN && sim_below(sim, 3) != 0) || !play(sim, fault))
			continue;
		sim->counts.n_faults++;
		sim_run(sim, sim_below(sim, pause_ms));
		if (sim->config.goes_back && sim_below(sim, 2) == 0)
			travel_in_time(sim);
		if (sim->config.has_bad_disk && sim_below(sim, 4) == 0)
			damage_a_copy(sim);
	}
	sim_heal(sim);

	/* A removal may only complete an older ballot, which can bring a dead name back. */
	for (int i = 0; i < 3; i++) {
		if (sim_try_settling(sim, 25 * SECONDS))
			return;
		sim->counts.n_forced += sim->verdict == SIM_FINE && call_operator(sim);
	}
	sim_settle(sim);
}
