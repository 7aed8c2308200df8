/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_damage.c - what a node does about a journal when a disk has lost data
 *
 * - A node that has lost its cluster state does not bring its old journal back into the same cluster.
 * - A journal's writer that cannot read its copy hands the journal to another node with an in-sync copy.
 * - A copy is *skipped* if a new writer went on without it (agent_compare.c). Its node checks it later. If it
 *   has a *surplus*, units that the new writer lacked, it is kept for the operator instead of deleted.
 */
#include "agent/agent_priv.h"

/* A node's hellos report a loss of data for this long, in case some of them do not arrive. */
#define TELL_LOSS_MS 30000

/* ---- the journal of a former member ---- */

uint64_t
agent_get_cluster_of(const Agent *agent, uint64_t journal)
{
	return agent->latest != NULL && journal != agent->carried.id ? agent->latest->cluster : 0;
}

void
agent_check_former(Agent *agent, const Map *map)
{
	const FormerCluster *former = &agent->former;
	Holding             *holding = g_hash_table_lookup(agent->by_journal, &agent->carried.id);

	if (!former->exists)
		return;
	if (map_find_journal(map, agent->carried.id) == NULL) {
		if (former->id != 0 ? former->id != map->cluster
		                    : former->written_ms < map->founded_ms)
			return;
		agent_log(
			agent, AGENT_LOG_WARN,
			"the cluster has retired the journal on this disk, so it is set aside. Do "
			"not restore it after a failover: its messages would be delivered again");
		if (holding != NULL)
			holding->is_only = true;
	}
	agent->carried.id = 0;
	agent->former.exists = false;
}

/* ---- a copy that cannot be read ---- */

void
agent_note_unreadable(Agent *agent, uint64_t journal)
{
	Holding *holding = g_hash_table_lookup(agent->by_journal, &journal);

	if (holding != NULL && holding->writer != NULL) {
		g_assert(holding->state == MAP_DRAINING);
		holding->load = LOAD_FAILED;
		holding->was_unreadable = true;
	}
}

static ReplicaExtent
get_acknowledged(const Agent *agent, const Holding *holding)
{
	return agent->ops->get_acknowledged != NULL
	               ? agent->ops->get_acknowledged(agent->data, holding->journal)
	               : (ReplicaExtent){0};
}

/*
 * Returns how far another node's copy must reach to replace ours without a loss. Normally that is the last
 * unit that we know to be acknowledged. The rule is stricter if our copy is unreadable and `sync: 1s` is set.
 * The other copy may then be the journal of a crashed node, and lack its last acknowledged units. So all
 * units of our copy count as needed.
 */
static ReplicaExtent
get_needed(const Agent *agent, const Holding *holding)
{
	return holding->was_unreadable && agent->disk_lags ? agent_get_extent(agent, holding)
	                                                   : get_acknowledged(agent, holding);
}

void
agent_find_whole_copy(const Agent *agent, const MapJournal *entry, Holding *holding)
{
	Comparison *comparison = &holding->comparison;

	*comparison = (Comparison){0};
	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		const MapMember *member = map_find_disk(agent->map, entry->in_sync.disks[i]);

		if (member == NULL || member->disk == agent->self.disk)
			continue;

		const Contact *contact =
			roster_find_member(&agent->roster, agent->map, member->disk);

		if (contact == NULL || contact->process != member->process ||
		    contact->hello.saved_version != agent->map->version) {
			comparison->awaited = member->disk;
			continue;
		}

		ReplicaExtent extent = agent_find_extent(contact, entry->id);

		if (replica_reaches_further(comparison->extent, extent))
			continue;
		comparison->extent = extent;
		comparison->further = member->disk;
		comparison->successor = member->process;
	}

	/*
	 * The longest of the other copies may still lack acknowledged units. In that case, choose no
	 * successor if that copy is empty, or if a node that has not answered yet may have a longer one.
	 */
	if (replica_reaches_further(get_needed(agent, holding), comparison->extent) &&
	    (comparison->awaited != 0 || comparison->extent.round == 0))
		comparison->successor = comparison->further = 0;
	else if (replica_reaches_further(agent_get_extent(agent, holding), comparison->extent))
		map_copies_add(&comparison->skipped, agent->self.disk);
}

/* ---- a copy that was skipped ---- */

/*
 * Returns whether the journal's new writer has skipped our copy, although its own copy was shorter. `extent`
 * is where our copy ends. The map records where the writer's copy ended.
 */
static bool
exceeds_opened(const Agent *agent, uint64_t journal, ReplicaExtent extent)
{
	const MapSkipped *skipped = map_find_skipped(agent->map, journal, agent->self.disk);

	return skipped != NULL &&
	       replica_reaches_further(extent, (ReplicaExtent){skipped->round, skipped->n_units});
}

bool
agent_has_surplus(const Agent *agent, const Holding *holding)
{
	/* A clean stop writes final units that no replica gets, so count only acknowledged ones. */
	ReplicaExtent extent = holding->journal == agent->stopped_journal
	                               ? get_needed(agent, holding)
	                               : agent_get_extent(agent, holding);

	return holding->writer == NULL && exceeds_opened(agent, holding->journal, extent);
}

static void
report_surplus_on(const Agent *agent, const char *name)
{
	agent_report_damage(
		agent,
		"acknowledged messages or other changes are lost: a journal went on from "
		"a copy without its end while %s was away or could not read its longer copy, "
		"which is now in aside-*. The cause is a faulty disk, or an old copy of a data "
		"folder",
		name);
}

void
agent_report_surplus(Agent *agent, const Holding *holding)
{
	if (!exceeds_opened(agent, holding->journal, get_needed(agent, holding))) {
		agent_log(agent, AGENT_LOG_INFO,
		          "a journal went on without this node, whose copy is longer, and is set "
		          "aside. That is normal after a crash: the last writes are not known to "
		          "have been acknowledged");
		return;
	}
	report_surplus_on(agent, agent->self.name);
	agent->tells_loss_until_ms = agent->roster.now_ms + TELL_LOSS_MS;
}

void
agent_hear_of_loss(const Agent *agent, Contact *contact)
{
	const MapMember *member = (contact->hello.flags & HELLO_FOUND_LOSS) != 0
	                                  ? map_find_disk(agent->latest, contact->hello.disk)
	                                  : NULL;

	if (member != NULL && !contact->is_loss_reported)
		report_surplus_on(agent, member->name);
	contact->is_loss_reported = member != NULL;
}
