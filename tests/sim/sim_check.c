/* SPDX-License-Identifier: Apache-2.0 */
/* sim_check.c - what must be true after every step, and after healing */
#include "sim_priv.h"

#define SETTLE_MS  (90 * SECONDS)
#define TROUBLE_MS (8 * SECONDS) /* for so long after a fault, messages may be late */
#define QUIET_MS   (2 * SECONDS) /* without a new map */

#define MAX_PASSES 12

void
sim_fail(Sim *sim, SimVerdict verdict, const char *format, ...)
{
	va_list args;

	if (sim->verdict != SIM_FINE || sim->has_forked)
		return;
	va_start(args, format);
	sim->verdict = verdict;
	sim->explanation = g_strdup_vprintf(format, args);
	va_end(args);
	sim_trace(sim, "VERDICT %s", sim->explanation);
}

Journal *
sim_get_journal(Sim *sim, uint64_t id)
{
	for (unsigned i = sim->journals->len; i-- > 0;)
		if (((Journal *) sim->journals->pdata[i])->id == id)
			return sim->journals->pdata[i];

	Journal *journal = g_new0(Journal, 1);

	journal->id = id;
	g_ptr_array_add(sim->journals, journal);
	return journal;
}

Node *
sim_find_disk(Sim *sim, uint64_t disk)
{
	const MapMember *member = sim->latest != NULL ? map_find_disk(sim->latest, disk) : NULL;
	Node            *found = NULL;

	/* Of a node and its clone, the one that was the member last. */
	for (Node *node = sim->nodes; node < sim->nodes + SIM_NODES; node++)
		if (node->disk == disk &&
		    (found == NULL || (member != NULL && member->process == node->last_process)))
			found = node;
	return found;
}

bool
sim_has_all(const Units *all, const Units *some)
{
	uint64_t missing = 0;

	for (unsigned i = 0; i < WORDS; i++)
		missing |= some->words[i] & ~all->words[i];
	return missing == 0;
}

bool
sim_are_destroyed(Sim *sim, const MapCopies *disks)
{
	for (unsigned i = 0; i < disks->n; i++)
		if (sim_find_disk(sim, disks->disks[i]) != NULL)
			return false;
	return disks->n > 0;
}

bool
sim_has_lost_majority(Sim *sim, const Map *map)
{
	unsigned n = 0, n_intact = 0;

	for (unsigned i = 0; i < map->n_members; i++) {
		n += map->members[i].votes;
		n_intact +=
			map->members[i].votes && sim_find_disk(sim, map->members[i].disk) != NULL;
	}
	return !sim->config.is_external && n_intact <= n / 2;
}

/* ---- after every step ---- */

static void
write_off(Sim *sim, Journal *journal)
{
	for (unsigned i = 0; i < WORDS; i++) {
		uint64_t lost = journal->acknowledged.words[i] & ~sim->destroyed.words[i];

		sim->counts.n_destroyed += (unsigned) __builtin_popcountll(lost);
		sim->destroyed.words[i] |= lost;
		journal->acknowledged.words[i] = 0;
	}
}

static const Copy *
get_copy(const Node *node, const Journal *journal)
{
	static const Copy none;
	const Copy       *copy = sim_find_copy(node, journal->id);

	return copy != NULL ? copy : &none;
}

static bool
has_gone_back(const Node *node, const Journal *journal, const Content *content)
{
	return content->exists ? content->is_old : (journal->gone_back & NODE(node->index)) != 0;
}

static bool
is_as_promised(const Node *node, const Journal *journal, const Content *content)
{
	return sim_has_all(&content->units, &journal->acknowledged) ||
	       has_gone_back(node, journal, content);
}

/* Whether a listed copy that has not gone back is on a node that this one has heard for a while. */
static bool
could_ask(Sim *sim, const Node *node, const Journal *journal)
{
	for (unsigned i = 0; i < journal->listed.n; i++) {
		const Node *other = sim_find_disk(sim, journal->listed.disks[i]);

		if (other != NULL && other != node &&
		    !has_gone_back(other, journal, &get_copy(other, journal)->written) &&
		    other->store_fault_ms + TROUBLE_MS < sim->now_ms &&
		    node->missed_ms[other->index] + TROUBLE_MS < sim->now_ms)
			return true;
	}
	return false;
}

/* A node that has lost its state, and with it its disk's identity, brings its journal to another cluster. */
static bool
carries_only_copy(Sim *sim, const Node *node, const Journal *journal)
{
	const Map *map = agent_get_map(node->agent);

	return journal->listed.n == 1 && sim_find_disk(sim, journal->listed.disks[0]) == NULL &&
	       (map == NULL || map_find_journal(map, journal->id) == NULL);
}

void
sim_check_opening(Sim *sim, const Node *node, Copy *copy, const MapJournal *entry)
{
	Journal *journal = sim_get_journal(sim, copy->journal);
	bool     is_old = has_gone_back(node, journal, &copy->written);
	bool     is_alone = map_copies_equal(&journal->listed, &(MapCopies){1, {node->disk}});

	if (node->forgotten_version != 0 && entry->writer != node->process && !is_alone)
		sim_fail(sim, SIM_FORGOTTEN, "%s writes alone, by an old map", node->name);
	if ((node->forgotten_version != 0 && is_alone) || carries_only_copy(sim, node, journal))
		journal->opened_epoch = 0;

	/* A node may save the map that makes it the writer long after the next one is chosen. */
	copy->written.is_old = is_old;
	if (!is_old || (node->process != journal->writer && !is_alone))
		return;
	copy->written.is_old = false;
	if (could_ask(sim, node, journal)) {
		if (!sim_has_all(&copy->written.units, &journal->acknowledged))
			sim_fail(sim, SIM_LOSS, "%s opens an old copy, though a whole one answers",
			         node->name);
		return;
	}
	sim->counts.n_unasked += !sim_has_all(&copy->written.units, &journal->acknowledged);
	journal->void_before = copy->opening;
	for (unsigned i = 0; i < WORDS; i++) {
		uint64_t lost = journal->acknowledged.words[i] & ~copy->written.units.words[i];

		sim->counts.n_destroyed += (unsigned) __builtin_popcountll(lost);
		sim->destroyed.words[i] |= lost;
		journal->acknowledged.words[i] &= ~lost;
	}
}

/* The simulated copy keeps its units, so this is what shows a needless loss. */
void
sim_check_salvage(Sim *sim, const Node *node, const Copy *copy)
{
	const MapCopies *listed = &copy->listed_at_opening;

	sim->counts.n_salvaged++;
	for (unsigned i = 0; i < listed->n && !sim->may_overrule; i++)
		if (listed->disks[i] != node->disk && sim_find_disk(sim, listed->disks[i]) != NULL)
			sim_fail(sim, SIM_LOSS, "%s uses a damaged copy, though a whole one exists",
			         node->name);
}

void
sim_check_journal(Sim *sim, Journal *journal)
{
	if (sim_are_destroyed(sim, &journal->listed))
		write_off(sim, journal);
	for (unsigned i = 0; i < journal->listed.n; i++) {
		const Node *node = sim_find_disk(sim, journal->listed.disks[i]);
		const Copy *copy = node != NULL ? get_copy(node, journal) : NULL;

		if (node != NULL && !(is_as_promised(node, journal, &copy->written) &&
		                      is_as_promised(node, journal, &copy->synced)))
			sim_fail(sim, SIM_LOSS,
			         "%s is listed for journal %04x, but lacks acknowledged units",
			         node->name, (unsigned) (journal->id & UINT16_MAX));
	}
}

static const Map *
find_map(const Sim *sim, uint64_t cluster, uint64_t version)
{
	for (unsigned i = sim->maps->len; i-- > 0;) {
		const Map *map = sim->maps->pdata[i];

		if (map->cluster == cluster && map->version == version)
			return map;
	}
	return NULL;
}

/* Whether no disk has this map any more, and most voters that could have chosen it have lost their votes. */
static bool
is_forgotten_by_all(Sim *sim, const Map *map)
{
	const Map *base = find_map(sim, map->cluster, map->version - 1);
	unsigned   n = 0, n_intact = 0;

	for (const Node *node = sim->nodes; node < sim->nodes + SIM_NODES; node++)
		if (node->saved_version >= map->version)
			return false;
	for (unsigned i = 0; i < base->n_members; i++) {
		const Node *node = sim_find_disk(sim, base->members[i].disk);

		n += base->members[i].votes;
		n_intact += base->members[i].votes && node != NULL &&
		            node->forgotten_version < map->version;
	}
	return !sim->config.is_external && n_intact <= n / 2;
}

/*
 * A deposed writer acknowledges. It cannot know better if its successor has gone back to before the
 * failover, of which nothing is left anywhere: for the nodes, that is a cluster in which there was none.
 */
void
sim_judge_stale(Sim *sim, const Node *node, const Journal *journal)
{
	const Map        *map = agent_get_map(node->agent);
	const MapJournal *entry = NULL;

	while (map != NULL && (entry = map_find_journal(map, journal->id)) != NULL &&
	       entry->writer_disk == node->disk)
		map = find_map(sim, map->cluster, map->version + 1);

	const Node *successor =
		map != NULL && entry != NULL ? sim_find_disk(sim, entry->writer_disk) : NULL;

	if (successor != NULL && successor->forgotten_version >= map->version &&
	    is_forgotten_by_all(sim, map))
		sim_fail(sim, SIM_FORGOTTEN, "%s goes on after a failover that all have forgotten",
		         node->name);
	else
		sim_fail(sim, SIM_TWO_WRITERS, "%s acknowledges, though another writer has begun",
		         node->name);
}

static void
trace_map(Sim *sim, const Map *map)
{
	g_autoptr(GString) text = g_string_new(NULL);

	for (const MapMember *m = map->members; m < map->members + map->n_members; m++)
		g_string_append_printf(text, " %s%s%s%s", m->name, m->votes ? "*" : "",
		                       m->is_leaving ? "(leaves)" : "",
		                       sim_find_disk(sim, m->disk) == NULL ? "(destroyed)" : "");
	for (const MapJournal *j = map->journals; j < map->journals + map->n_journals; j++) {
		g_string_append_printf(text, " | %04x@%u%s", (unsigned) (j->id & UINT16_MAX),
		                       (unsigned) j->epoch,
		                       j->state == MAP_DRAINING ? " drains" : "");
		for (unsigned i = 0; i < j->in_sync.n; i++) {
			const MapMember *m = map_find_disk(map, j->in_sync.disks[i]);

			g_string_append_printf(text, " %s%s",
			                       j->in_sync.disks[i] == j->writer_disk ? ">" : "",
			                       m != NULL ? m->name : "?");
		}
	}
	sim_trace(sim, "MAP %04x/%u:%s", (unsigned) (map->cluster & UINT16_MAX),
	          (unsigned) map->version, text->str);
}

static void
judge_second_map(Sim *sim, const Map *map)
{
	const Map *base = find_map(sim, map->cluster, map->version - 1);
	bool       is_forgotten = base != NULL && sim_has_lost_majority(sim, base);

	for (unsigned i = 0; is_forgotten && i < base->n_members; i++) {
		const Node *node = sim_find_disk(sim, base->members[i].disk);

		is_forgotten = node == NULL || node->saved_version < map->version;
	}
	for (unsigned i = 0; base != NULL && i < base->n_members; i++) {
		const Node *node = sim_find_disk(sim, base->members[i].disk);

		is_forgotten |= node != NULL && node->forgotten_version >= map->version;
	}
	if (is_forgotten)
		sim->has_forked = true;
	else
		sim_fail(sim, SIM_WRONG_MAP, "version %u has two maps", (unsigned) map->version);
}

/* The first node that learns a map has proposed it, on the one that it has saved. */
void
sim_check_descent(Sim *sim, const Node *node, const Map *map)
{
	const Map *saved = agent_get_map(node->agent);
	GBytes    *ancestor = map->encoded;

	if (saved == NULL || saved->cluster != map->cluster ||
	    map->version - saved->version > MAP_MAX_ANCESTORS)
		return;
	if (saved->version + 1 == map->version && !g_hash_table_contains(sim->parents, ancestor))
		g_hash_table_insert(sim->parents, g_bytes_ref(ancestor),
		                    g_bytes_ref(saved->encoded));
	for (uint64_t i = saved->version; i < map->version && ancestor != NULL; i++)
		ancestor = g_hash_table_lookup(sim->parents, ancestor);
	if (ancestor != NULL && g_bytes_equal(ancestor, saved->encoded))
		return;
	sim->has_forked = false;
	sim_fail(sim, SIM_LOSS, "%s goes over to another history of the map", node->name);
}

static void
judge_change(Sim *sim, const MapJournal *was, const MapJournal *is)
{
	Journal *journal = sim_get_journal(sim, was->id);
	bool     is_overruled =
                is != NULL ? !map_copies_has(&was->in_sync, is->writer_disk) : !journal->is_drained;

	if (is_overruled && sim->may_overrule)
		write_off(sim, journal);
	else if (is == NULL && is_overruled && !sim_are_destroyed(sim, &was->in_sync))
		sim_fail(sim, SIM_LOSS, "the journal of %s has left the map undrained",
		         was->origin);
	if (is == NULL) {
		journal->listed.n = 0;
		journal->is_active = false;
		return;
	}
	sim->counts.n_failovers += is->writer_disk != was->writer_disk;
	journal->n_passes += is->writer_disk != was->writer_disk;
	if (journal->n_passes > MAX_PASSES)
		sim_fail(sim, SIM_STUCK, "the journal of %s goes round in a circle", was->origin);
	if (is->epoch < was->epoch ||
	    (is->epoch == was->epoch && (is->writer != was->writer || is->state != was->state ||
	                                 !map_copies_equal(&is->in_sync, &was->in_sync))))
		sim_fail(sim, SIM_WRONG_MAP, "the journal of %s has changed in its epoch",
		         was->origin);
}

void
sim_note_map(Sim *sim, const Map *map)
{
	const Map *same = find_map(sim, map->cluster, map->version);

	if (sim->has_forked || (same != NULL && g_bytes_equal(same->encoded, map->encoded)))
		return;
	if (sim->is_tracing)
		trace_map(sim, map);
	if (same != NULL) {
		judge_second_map(sim, map);
		return;
	}

	const Map *old = find_map(sim, map->cluster, map->version - 1);

	g_assert(old != NULL || map->version == 1);
	g_ptr_array_add(sim->maps, map_ref(map));
	sim->latest = map;
	sim->counts.n_maps++;
	for (unsigned i = 0; old != NULL && i < old->n_journals; i++)
		judge_change(sim, &old->journals[i], map_find_journal(map, old->journals[i].id));
	for (unsigned i = 0; i < map->n_journals; i++) {
		Journal *journal = sim_get_journal(sim, map->journals[i].id);

		if (journal->cluster == map->cluster && old != NULL &&
		    map_find_journal(old, journal->id) == NULL)
			sim_fail(sim, SIM_RETURNED, "the retired journal of %s has returned",
			         map->journals[i].origin);
		if (journal->cluster != map->cluster && journal->was_shared)
			sim_fail(sim, SIM_TWO_CLUSTERS, "a journal has entered a second cluster");
		journal->cluster = map->cluster;
		journal->was_shared = map->was_shared;
		journal->writer = map->journals[i].writer;
		journal->listed = map->journals[i].in_sync;
		journal->is_active = map->journals[i].state == MAP_ACTIVE;
		sim_check_journal(sim, journal);
	}
}

/* ---- after healing ---- */

/* Whether the store decides without this member, in the simulator's own words. */
static bool
can_fail(const Sim *sim, const Map *map, const MapMember *member)
{
	unsigned n_voters = 0;

	for (unsigned i = 0; i < map->n_members; i++)
		n_voters += map->members[i].votes;
	return sim->config.is_external || n_voters >= 3 || !member->votes;
}

static const char *
find_fault_of_journal(Sim *sim, const Map *map, const MapJournal *entry)
{
	const MapMember *writer = map_find_disk(map, entry->writer_disk);
	unsigned         n_others = 0, n_listable = 0, n_copies = 0;

	if (entry->state != MAP_ACTIVE || writer == NULL || writer->process != entry->writer)
		return "a journal has not retired";
	for (const Node *node = sim->nodes; node < sim->nodes + SIM_NODES; node++) {
		if (node->process == 0 || node->disk == entry->writer_disk)
			continue;

		const Copy *copy = sim_find_copy(node, entry->id);

		n_others++;
		n_listable += !sim->config.never_takes_over && can_fail(sim, map, writer) &&
		              can_fail(sim, map, map_find_disk(map, node->disk));
		n_copies += copy != NULL;
		if (copy != NULL ? !copy->written.exists
		                 : map_copies_has(&entry->in_sync, node->disk))
			return "a copy is not complete";
	}
	if (!writer->has_disk && !sim->config.never_takes_over && can_fail(sim, map, writer))
		n_listable = MAX(n_listable, 1); /* the only voter */
	if (entry->in_sync.n != 1 + MIN(sim->config.n_replicas, n_listable))
		return "a journal lists too few replicas, or too many";
	return n_copies != MIN(sim->config.n_replicas, n_others) ? "a copy is missing, or left over"
	                                                         : NULL;
}

static const char *
find_fault_of_node(const Map *map, const Node *node)
{
	const Map *own = agent_get_map(node->agent);

	if (own == NULL || own->cluster != map->cluster || own->version != map->version)
		return "a node lacks the latest map";
	if (agent_get_phase(node->agent) != AGENT_SERVING ||
	    agent_get_hold(node->agent) != HOLD_NONE || map_find_disk(map, node->disk) == NULL)
		return "a node does not serve";
	for (unsigned i = 0; i < map->n_skipped; i++)
		if (map->skipped[i].disk == node->disk)
			return "the record of a skipped copy is left over";
	for (unsigned i = 0; i < node->copies->len; i++)
		if (map_find_journal(map, ((Copy *) node->copies->pdata[i])->journal) == NULL)
			return "the copy of a retired journal is left over";
	return NULL;
}

/* That of a running node, and the latest of its cluster. */
static const Map *
find_current_map(const Sim *sim)
{
	int        first = g_bit_nth_lsf(sim_get_running(sim), -1);
	const Map *map = first >= 0 ? agent_get_map(sim->nodes[first].agent) : NULL;

	return map != NULL && find_map(sim, map->cluster, map->version + 1) == NULL ? map : NULL;
}

static const char *
find_fault(Sim *sim, const Map *map)
{
	const char *fault = NULL;
	unsigned    n_running = (unsigned) __builtin_popcount(sim_get_running(sim));

	if (map == NULL)
		return "a node lacks the latest map";
	for (unsigned i = 0; i < SIM_NODES && fault == NULL; i++)
		if (sim->nodes[i].process != 0)
			fault = find_fault_of_node(map, &sim->nodes[i]);
		else if (sim->nodes[i].exists && sim->nodes[i].down_ms < FOREVER)
			fault = "a node is about to start";
	if (fault == NULL && map->n_journals != n_running)
		return "a journal is left over";
	for (unsigned i = 0; i < map->n_journals && fault == NULL; i++)
		fault = find_fault_of_journal(sim, map, &map->journals[i]);
	for (unsigned i = 0; i < map->n_members && fault == NULL; i++) {
		const Node *node = sim_find_disk(sim, map->members[i].disk);

		if ((node == NULL || node->process == 0) && !map->members[i].votes)
			fault = "a dead member is left over";
	}
	return fault;
}

static void
check_all_units(Sim *sim, const Map *map)
{
	Units kept = sim->destroyed;

	for (unsigned i = 0; i < map->n_journals; i++) {
		const Node *node = sim_find_disk(sim, map->journals[i].writer_disk);
		const Copy *copy = sim_find_copy(node, map->journals[i].id);

		for (unsigned k = 0; k < WORDS; k++)
			kept.words[k] |= copy->synced.units.words[k];
	}

	/* By its old map, a disk that has gone back may have had the only copy of a journal. */
	if (sim->counts.n_set_aside > 0 && !sim->may_overrule && sim->counts.n_gone_back == 0 &&
	    sim->counts.n_flipped == 0)
		sim_fail(sim, SIM_STUCK, "a copy was set aside without a reason");
	if (!sim_has_all(&kept, &sim->ever_acknowledged))
		sim_fail(sim, SIM_LOSS, "an acknowledged unit is in no journal");
}

bool
sim_try_settling(Sim *sim, int64_t ms)
{
	int64_t  end_ms = sim->now_ms + ms, quiet_ms = sim->now_ms;
	uint64_t n_maps = 0, before[SIM_NODES] = {0};

	while (sim->verdict == SIM_FINE && sim->now_ms < end_ms) {
		const Map *map = find_current_map(sim);
		bool       is_quiet = find_fault(sim, map) == NULL && n_maps == sim->counts.n_maps;
		bool       have_all_acknowledged = true;

		n_maps = sim->counts.n_maps;
		quiet_ms = is_quiet ? quiet_ms : sim->now_ms;
		for (unsigned i = 0; i < SIM_NODES; i++) {
			before[i] = is_quiet ? before[i] : sim->nodes[i].n_acknowledged;
			have_all_acknowledged &= sim->nodes[i].process == 0 ||
			                         sim->nodes[i].n_acknowledged > before[i];
		}
		if (!sim->has_forked && have_all_acknowledged &&
		    sim->now_ms - quiet_ms >= QUIET_MS) {
			check_all_units(sim, map);
			return true;
		}
		sim_run(sim, SECONDS / 2);
	}
	return false;
}

static bool
has_two_clusters(const Sim *sim)
{
	uint64_t cluster = 0;

	for (unsigned i = 0; i < SIM_NODES; i++) {
		const Map *map =
			sim->nodes[i].process != 0 ? agent_get_map(sim->nodes[i].agent) : NULL;

		if (map == NULL || !map->was_shared)
			continue;
		if (cluster != 0 && cluster != map->cluster)
			return true;
		cluster = map->cluster;
	}
	return false;
}

void
sim_settle(Sim *sim)
{
	if (sim_try_settling(sim, SETTLE_MS))
		return;

	const char *fault = find_fault(sim, find_current_map(sim));

	if (sim->has_forked) {
		sim->has_forked = false;
		sim_fail(sim, SIM_FORGOTTEN, "the map has forked");
	}
	if (has_two_clusters(sim) && !sim->config.is_external)
		sim_fail(sim, SIM_TWO_CLUSTERS, "there are two clusters");
	sim_fail(sim, SIM_STUCK, "%s", fault != NULL ? fault : "the cluster does not come to rest");
}
