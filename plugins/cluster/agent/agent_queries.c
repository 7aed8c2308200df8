/* SPDX-License-Identifier: Apache-2.0 */
/* agent_queries.c - read-only queries about the cluster map and the nodes' copies of journals */
#include "agent/agent_priv.h"

const MapJournal *
agent_find_entry(const Agent *agent, uint64_t journal)
{
	return agent->map != NULL ? map_find_journal(agent->map, journal) : NULL;
}

AgentGuess
agent_guess(const Agent *agent, const MapMember *member)
{
	if (member->disk == agent->self.disk ||
	    roster_find_disk(&agent->roster, agent->map->cluster, member->disk) != NULL)
		return AGENT_MEMBER_UP;
	return roster_is_member_dead(&agent->roster, agent->map, member) ? AGENT_MEMBER_DEAD
	                                                                 : AGENT_MEMBER_SILENT;
}

bool
agent_has_orphan(const Agent *agent)
{
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		const Holding    *holding = agent->holdings->pdata[i];
		const MapJournal *entry = agent_find_entry(agent, holding->journal);

		if (entry != NULL && replica_has_copy(holding->replica) &&
		    map_is_orphan(agent->map, entry))
			return true;
	}
	return false;
}

/* ---- extents: the lengths of the copies, which nodes report in their hellos (heartbeats) ---- */

ReplicaExtent
agent_get_extent(const Agent *agent, const Holding *holding)
{
	if (agent->ops->get_extent == NULL || !replica_has_copy(holding->replica))
		return (ReplicaExtent){0};
	return agent->ops->get_extent(agent->data, holding->journal);
}

static bool
is_told(const Holding *holding)
{
	return holding->writer == NULL && replica_has_copy(holding->replica);
}

void
agent_put_extents(const Agent *agent, GByteArray *out)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < agent->holdings->len; i++)
		n += is_told(agent->holdings->pdata[i]);
	wire_put_numbers(out, &n, 1);
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		const Holding *holding = agent->holdings->pdata[i];

		if (!is_told(holding))
			continue;

		ReplicaExtent extent = agent_get_extent(agent, holding);

		wire_put_numbers(out, (uint64_t[]){holding->journal, extent.round, extent.n_units},
		                 3);
	}
}

/* Returns the length of a node's copy, or zeros if its last hello omits it. */
ReplicaExtent
agent_find_extent(const Contact *contact, uint64_t journal)
{
	Reader in = {.rest = wire_view(contact->extents)};

	for (uint64_t n = wire_take(&in); n > 0 && in.why == NULL; n--) {
		uint64_t      id = wire_take(&in);
		ReplicaExtent extent = {.round = wire_take(&in)};

		extent.n_units = wire_take(&in);
		if (id == journal && in.why == NULL)
			return extent;
	}
	return (ReplicaExtent){0};
}

uint64_t
agent_find_free_bytes(const Contact *contact)
{
	Reader in = {.rest = wire_view(contact->extents)};

	for (uint64_t n = wire_take(&in); n > 0 && in.why == NULL; n--)
		reader_take(&in, 3 * sizeof(uint64_t));

	uint64_t n_bytes = wire_take(&in);

	return in.why == NULL ? n_bytes : 0;
}
