/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_compare.c - checks that this node's stored copy of a journal is not outdated, before it is opened
 *
 * A data folder that was copied, restored or rolled back may lack acknowledged writes, but looks just like
 * the folder of a crashed node. So the journal's new writer first raises the epoch in the cluster map, which
 * locks out the previous writer. Then it waits until each node with a *listed* (in-sync) copy has saved that
 * map, and has reported the length of its copy in a hello (heartbeat). A node with a longer copy gets the
 * journal, since its extra writes may have been acknowledged.
 *
 * The writer waits up to takeover_after. It waits for a dead node only if `sync: 1s` may have cut the
 * writer's own copy short. Before the journal is opened, the map marks each disk that has not answered as
 * *skipped*, so that the copy on that disk is checked when its node returns (agent_damage.c).
 */
#include "agent/agent_priv.h"

/*
 * Returns whether a node has told us the length of its copy, in a hello sent after it saved the map that
 * began this comparison. A hello does not count if the sender has saved a newer map than we have: that map
 * may have made the sender the journal's writer, and a writer does not report the length.
 */
static bool
has_answered(const Agent *agent, const Contact *contact, const Comparison *comparison)
{
	return contact != NULL && contact->hello.saved_version >= comparison->version &&
	       contact->hello.saved_version <= agent->map->version;
}

/* Returns whether to stop waiting for members that are unreachable or cannot save the map. */
static bool
has_waited_enough(const Roster *roster, Comparison *comparison)
{
	comparison->waited_ms +=
		MIN(roster->now_ms - comparison->looked_ms, roster->ack_timeout_ms);
	comparison->looked_ms = roster->now_ms;
	return comparison->waited_ms >= roster->takeover_after_ms * (roster->is_minority ? 2 : 1);
}

static void
choose_successor(Agent *agent, const MapJournal *entry, Comparison *comparison,
                 const MapMember *best)
{
	const Contact *contact = roster_find_member(&agent->roster, agent->map, best->disk);

	if (best->disk != comparison->further)
		agent_log(agent, AGENT_LOG_WARN,
		          "%s has more of the journal of %s than this node, and takes it over. "
		          "That is "
		          "normal after a crash; if this node's folder is a copy of another one's, "
		          "stop "
		          "it, and give it a name and a folder of its own",
		          best->name, entry->origin);
	comparison->awaited = comparison->further = best->disk;
	comparison->successor = contact->process == best->process ? best->process : 0;
}

/*
 * Returns whether a crash under `sync: 1s` may have cut this copy short. That can happen only to
 * the node's own journal, as replicas are always synced at once.
 */
static bool
may_lag(const Agent *agent, const MapJournal *entry)
{
	return agent->disk_lags &&
	       (entry->state == MAP_ACTIVE || g_str_equal(entry->origin, agent->self.name));
}

/* Returns the listed disks that have not answered, and that the map does not yet mark skipped. */
static MapCopies
find_skipped(const Agent *agent, const MapJournal *entry, const Comparison *comparison)
{
	MapCopies skipped = {0};

	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		uint64_t       disk = entry->in_sync.disks[i];
		const Contact *contact = roster_find_member(&agent->roster, agent->map, disk);

		if (disk != agent->self.disk && !has_answered(agent, contact, comparison) &&
		    map_find_skipped(agent->map, entry->id, disk) == NULL)
			map_copies_add(&skipped, disk);
	}
	return skipped;
}

bool
agent_compare(Agent *agent, const MapJournal *entry, Holding *holding)
{
	const Roster    *roster = &agent->roster;
	Comparison      *comparison = &holding->comparison;
	const MapMember *best = NULL;

	/* A copy that this process has received or created itself cannot be outdated. */
	if (replica_is_witnessed(holding->replica) || entry->epoch == 1)
		return true;

	/* We have already chosen a node to take over. Wait, as that proposal may still succeed. */
	if (comparison->successor != 0)
		return false;
	if (comparison->version == 0)
		*comparison = (Comparison){agent->map->version, .looked_ms = roster->now_ms};

	ReplicaExtent furthest = agent_get_extent(agent, holding);
	bool          is_late = has_waited_enough(roster, comparison);

	comparison->awaited = 0;
	for (unsigned i = 0; i < entry->in_sync.n; i++) {
		const MapMember *member = map_find_disk(agent->map, entry->in_sync.disks[i]);

		if (member == NULL || member->disk == agent->self.disk ||
		    (roster_is_member_dead(roster, agent->map, member) && !may_lag(agent, entry)))
			continue;

		const Contact *contact = roster_find_member(roster, agent->map, member->disk);

		if (contact != NULL &&
		    replica_reaches_further(agent_find_extent(contact, entry->id), furthest)) {
			furthest = agent_find_extent(contact, entry->id);
			best = member;
		}
		if (!is_late && !has_answered(agent, contact, comparison))
			comparison->awaited = member->disk;
	}
	if (best != NULL)
		choose_successor(agent, entry, comparison, best);
	else
		comparison->further = 0;
	comparison->extent = furthest;
	comparison->skipped =
		comparison->awaited == 0 ? find_skipped(agent, entry, comparison) : (MapCopies){0};
	return comparison->awaited == 0 && comparison->skipped.n == 0;
}

const Holding *
agent_find_compared(const Agent *agent)
{
	for (unsigned i = 0; i < agent->holdings->len; i++)
		if (((const Holding *) agent->holdings->pdata[i])->comparison.version != 0)
			return agent->holdings->pdata[i];
	return NULL;
}

/* Sends a hello at once to each new writer that may be waiting to compare its copy with ours. */
void
agent_answer_writers(Agent *agent, const Map *old)
{
	for (unsigned i = 0; agent->map != NULL && i < agent->map->n_journals; i++) {
		const MapJournal *entry = &agent->map->journals[i];
		const MapJournal *was = old != NULL ? map_find_journal(old, entry->id) : NULL;

		if (entry->writer != agent->self.process &&
		    (was == NULL || was->writer != entry->writer) &&
		    map_copies_has(&entry->in_sync, agent->self.disk))
			agent_greet(agent, entry->writer);
	}
}
