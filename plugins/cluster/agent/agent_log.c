/* SPDX-License-Identifier: Apache-2.0 */
/* agent_log.c - logs changes of the cluster map for the operator: members and failovers */
#include "agent/agent_priv.h"

typedef struct {
	uint64_t journal;
	int64_t  began_ms;
	unsigned n_members; /* the number of members before the failover */
} Failover;

const char *
agent_name_disk(const Map *map, uint64_t disk)
{
	const MapMember *member = map_find_disk(map, disk);

	return member != NULL ? member->name : "a former member";
}

static void
log_takeover(const Agent *agent, const MapJournal *entry, const char *sessions)
{
	const MapMember *origin = map_find_name(agent->map, entry->origin);
	bool             is_up = origin != NULL && agent_guess(agent, origin) == AGENT_MEMBER_UP;

	agent_log(agent, AGENT_LOG_WARN, "%s %s; %s takes over its %s", entry->origin,
	          is_up ? "goes on with a new journal" : "is down",
	          agent_name_disk(agent->map, entry->writer_disk), sessions);
}

void
agent_note_sessions(const Agent *agent, uint64_t journal, uint64_t n_sessions)
{
	const MapJournal *entry = map_find_journal(agent->map, journal);
	g_autoptr(GString) text = g_string_new(NULL);

	g_string_printf(text, "%" G_GUINT64_FORMAT, n_sessions);
	for (gssize at = (gssize) text->len - 3; at > 0; at -= 3)
		g_string_insert_c(text, at, ',');
	g_string_append(text, n_sessions == 1 ? " session" : " sessions");
	if (entry != NULL && g_hash_table_contains(agent->failovers, &journal))
		log_takeover(agent, entry, text->str);
	else if (entry != NULL)
		agent_log(agent, AGENT_LOG_INFO,
		          "this node hands out %s from an earlier journal of %s", text->str,
		          entry->origin);
}

static void
note_failover(const Agent *agent, AgentLevel level, const char *node, const char *text)
{
	if (agent->ops->on_failover != NULL)
		agent->ops->on_failover(agent->data, level, node, text);
}

static void
begin_failover(const Agent *agent, const Map *old, const MapJournal *entry)
{
	Failover         failover = {entry->id, agent->roster.now_ms, old->n_members};
	g_autofree char *text = g_strconcat(agent_name_disk(agent->map, entry->writer_disk),
	                                    " takes over its sessions", NULL);

	note_failover(agent, AGENT_LOG_WARN, entry->origin, text);
	if (!g_hash_table_contains(agent->failovers, &entry->id))
		g_hash_table_add(agent->failovers, g_memdup2(&failover, sizeof(failover)));
	/* The node that takes over logs this line later, in agent_note_sessions(). */
	if (entry->writer_disk != agent->self.disk)
		log_takeover(agent, entry, "sessions");
}

static void
log_completion(const Agent *agent, const Failover *failover, const char *origin)
{
	const Map          *map = agent->map;
	int64_t             tenths = (agent->roster.now_ms - failover->began_ms + 50) / 100;
	unsigned            n_up = 0, n_voters = 0, n_votes = 0;
	g_autofree MapLoad *loads = map_count_loads(map);

	for (unsigned i = 0; i < map->n_members; i++) {
		bool is_up = loads[i].n_written > 0 &&
		             agent_guess(agent, &map->members[i]) != AGENT_MEMBER_DEAD;

		n_up += is_up;
		n_voters += map->members[i].votes;
		n_votes += map->members[i].votes && is_up;
	}

	bool is_last = n_up <= 1 || (n_voters > 1 && n_votes <= n_voters / 2 + 1);

	note_failover(agent, AGENT_LOG_INFO, origin, "complete");
	agent_log(agent, is_last ? AGENT_LOG_WARN : AGENT_LOG_INFO,
	          "failover of %s is complete after %d.%d s; %u of %u nodes %s left%s", origin,
	          (int) (tenths / 10), (int) (tenths % 10), n_up,
	          MAX(failover->n_members, map->n_members), n_up == 1 ? "is" : "are",
	          is_last ? ", and another loss stops the cluster" : "");
}

static void
log_journal(const Agent *agent, const Map *old, const Map *map, const MapJournal *was)
{
	const MapJournal *is = map_find_journal(map, was->id);
	const Failover   *failover = g_hash_table_lookup(agent->failovers, &was->id);
	bool              is_lost = map_is_overruled(map, was->id, was->writer_disk) &&
	               (is == NULL || is->writer_disk != was->writer_disk);

	if (is_lost && map_copies_has(&was->in_sync, agent->damaged_disk))
		agent_report_damage(
			agent,
			"the disk of %s was damaged, and no other node has a listed copy "
			"of the journal of %s",
			agent->self.name, was->origin);
	if (is_lost && agent->ops->note_journal != NULL)
		agent->ops->note_journal(was->id, false);
	if (is_lost)
		note_failover(agent, AGENT_LOG_ERROR, was->origin,
		              is != NULL
		                      ? "an older copy is used, which may lack the last messages"
		                      : "no copy is left, so its sessions and messages are lost");
	if (is_lost)
		agent_log(
			agent, AGENT_LOG_ERROR,
			"all listed copies of the journal of %s are gone, and %s; a disk that "
			"returns will set its copy aside",
			was->origin,
			is != NULL
				? "it continues from another one, which may lack the last messages"
				: "its sessions and messages are lost");
	else if (is == NULL && failover != NULL)
		log_completion(agent, failover, was->origin);
	else if (is == NULL)
		agent_log(agent, AGENT_LOG_INFO, "the journal of %s has retired", was->origin);
	else if (is->writer_disk != was->writer_disk)
		begin_failover(agent, old, is);
	else if (is->writer == agent->self.process && is->in_sync.n == 1 && was->in_sync.n > 1)
		agent_log(agent, AGENT_LOG_WARN,
		          "the journal of %s has no listed replica, so it cannot fail over until a "
		          "node returns or is added",
		          was->origin);
	if (is == NULL)
		g_hash_table_remove(agent->failovers, &was->id);
}

void
agent_log_changes(const Agent *agent, const Map *old, const Map *map)
{
	if (old == NULL || old->cluster != map->cluster) {
		agent_log(agent, AGENT_LOG_INFO,
		          "this node's cluster is %016" G_GINT64_MODIFIER "x", map->cluster);
		return;
	}
	for (unsigned i = 0; i < map->n_members; i++)
		if (map_find_disk(old, map->members[i].disk) == NULL)
			agent_log(agent, AGENT_LOG_INFO, "%s has joined the cluster",
			          map->members[i].name);
	for (unsigned i = 0; i < old->n_members; i++)
		if (map_find_name(map, old->members[i].name) == NULL)
			agent_log(agent, AGENT_LOG_INFO, "%s is no member any more",
			          old->members[i].name);
	for (unsigned i = 0; i < old->n_journals; i++)
		log_journal(agent, old, map, &old->journals[i]);
}
