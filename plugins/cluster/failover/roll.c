/* SPDX-License-Identifier: Apache-2.0 */
/* roll.c - tells the rest of the node what the agent knows: the journals, and why clients wait */
#include "failover/roll.h"

#include "relay/directory.h"

#include <vibemq/log.h>
#include <vibemq/move.h>

/*
 * A starting node is not ready while a dead node's replicas are being replaced. As full disks could
 * make that last forever, it waits at most this many times join_timeout.
 */
#define REPAIR_WITHIN 12

/* ---- the directory ---- */

/* Returns the address at which local stand-ins dial this node. Its advertised one may not work. */
static const char *
get_local_address(const Cluster *cluster)
{
	NodeAddress address;
	char        text[NODE_ADDRESS_BYTES];

	node_address_parse(vmq_acceptor_get_address(cluster->acceptor), &address);
	if (node_address_is_usable(&address))
		node_address_format(&address, text);
	else
		g_snprintf(text, sizeof(text),
		           address.ip_version == 4 ? "127.0.0.1:%u" : "[::1]:%u", address.port);
	return g_intern_string(text);
}

static bool
is_full(const Cluster *cluster, const char *name)
{
	const Node *node = gossip_newest(cluster->gossip, name);
	VmqBytes    value = node != NULL ? node_get(node, CLUSTER_KEY_FULL) : (VmqBytes){0};

	return value.size == 1 && value.data[0] == '1';
}

static bool
is_stranded(const MapJournal *journal, const Agent *agent)
{
	for (unsigned i = 0; i < journal->in_sync.n; i++) {
		const MapMember *member =
			map_find_disk(agent_get_map(agent), journal->in_sync.disks[i]);

		if (member != NULL && agent_guess(agent, member) != AGENT_MEMBER_DEAD)
			return false;
	}
	return true;
}

static void
describe(DirectoryEntry *entry, const MapJournal *journal, const Cluster *cluster,
         const Agent *agent, const Contacts *contacts)
{
	const MapMember *host = map_find_disk(agent_get_map(agent), journal->writer_disk);
	const char      *address =
		contacts_get_address(contacts, agent_find_process(agent, journal->writer_disk));
	bool is_here = host != NULL && host->disk == agent_get_disk(agent);

	entry->journal = journal->id;
	entry->disk = journal->writer_disk;
	entry->key = directory_make_key(journal->id, journal->origin);
	entry->is_draining = journal->state == MAP_DRAINING;
	entry->host = g_intern_string(host != NULL ? host->name : journal->origin);
	entry->name = entry->is_draining ? g_intern_string(journal->origin) : entry->host;
	entry->address = is_here ? get_local_address(cluster)
	                         : g_intern_string(address != NULL ? address : "");
	entry->has_disk = host != NULL && host->has_disk;
	entry->is_stranded = is_stranded(journal, agent);
	entry->is_full = !entry->is_draining &&
	                 (is_here ? vmq_journal_is_full() : is_full(cluster, entry->host));
}

bool
roll_publish(Cluster *cluster, const Agent *agent, const Contacts *contacts)
{
	const Map *map = agent_get_map(agent);

	if (map == NULL)
		return false;

	g_autoptr(GArray) entries = g_array_new(FALSE, TRUE, sizeof(DirectoryEntry));
	const GArray    *told = cluster->directory;
	uint64_t         version = agent_get_peers_version(agent);
	const MapMember *own = map_find_disk(map, agent_get_disk(agent));

	if (own != NULL)
		vmq_sessions_share_ids((unsigned) (own - map->members), map->n_members);
	g_array_set_size(entries, map->n_journals);
	for (unsigned i = 0; i < map->n_journals; i++)
		describe(&g_array_index(entries, DirectoryEntry, i), &map->journals[i], cluster,
		         agent, contacts);
	if (told != NULL && cluster->directory_version == version && told->len == entries->len &&
	    (told->len == 0 ||
	     memcmp(told->data, entries->data, told->len * sizeof(DirectoryEntry)) == 0))
		return false;
	directory_set(cluster, version, entries);
	return true;
}

/* ---- the status ---- */

static const char *
get_awaited(AgentHold hold)
{
	static const char *const awaited[] = {
		[HOLD_NONE] = NULL,
		[HOLD_FOUNDING] = "a cluster to join",
		[HOLD_NAME_IN_USE] = "the end of another process with its name",
		[HOLD_DISK] = "its disk",
		[HOLD_REPLICA] = "a replica of its journal",
		[HOLD_MAP] = "the cluster map",
		[HOLD_FENCED] = "the cluster map",
		[HOLD_CUT] = "links with all members",
		[HOLD_ISOLATED] = "links with the members that serve",
		[HOLD_DISK_HUNG] = "its disk",
		[HOLD_DISK_FULL] = "room on its disk",
		[HOLD_STOPPING] = NULL,
	};

	return awaited[hold];
}

/*
 * Returns a phrase for what keeps this node from being ready, or NULL. The cause is an AgentHold (agent.h),
 * or that a dead node's replicas are not replaced yet. We wait for new replicas because a rolling update
 * stops the next node as soon as we are ready, and that node may have the last copy of a journal.
 */
static const char *
find_awaited(const Cluster *cluster, const Agent *agent, RollStatus *told)
{
	if (agent_get_hold(agent) != HOLD_NONE || cluster->is_ready || !agent_awaits_repair(agent))
		return get_awaited(agent_get_hold(agent));
	if (told->repair_ms == 0)
		told->repair_ms = vmq_now_ms() + (int64_t) REPAIR_WITHIN * cluster->join_timeout_ms;
	return vmq_now_ms() < told->repair_ms ? "new replicas in place of those of a dead node"
	                                      : NULL;
}

static void
set_gauge(VmqCounter counter, int64_t *told, int64_t value)
{
	vmq_counter_add(counter, value - *told);
	*told = value;
}

static const MapJournal *
find_stranded(const Agent *agent)
{
	const Map *map = agent_get_map(agent);

	for (unsigned i = 0; map != NULL && i < map->n_journals; i++)
		if (is_stranded(&map->journals[i], agent))
			return &map->journals[i];
	return NULL;
}

static char *
explain_stranded(const Map *map, const MapJournal *journal)
{
	GString *text = g_string_new(NULL);

	g_string_printf(
		text,
		"clients whose sessions may be in the journal of %s are refused, because all "
		"its listed copies are down: ",
		journal->origin);
	for (unsigned i = 0; i < journal->in_sync.n; i++) {
		const MapMember *member = map_find_disk(map, journal->in_sync.disks[i]);

		if (member != NULL)
			g_string_append_printf(text, "start or reconnect %s, or ", member->name);
	}
	g_string_append(text, "see `vibemqctl cluster remove NODE` if they are gone for good");
	return g_string_free(text, false);
}

static void
tell_hold(const Agent *agent, RollStatus *told)
{
	AgentHold         hold = agent_get_hold(agent);
	const MapJournal *stranded = hold == HOLD_NONE ? find_stranded(agent) : NULL;
	g_autofree char  *text = stranded != NULL ? explain_stranded(agent_get_map(agent), stranded)
	                                          : agent_get_hold_text(agent);

	if (stranded == NULL) {
		vmq_set_hold(agent_get_hold_name(hold), hold != HOLD_NONE ? text : NULL);
		told->stranded = 0;
		return;
	}
	vmq_set_partial_hold("journal_down", text);
	if (told->stranded != stranded->id && agent_get_phase(agent) == AGENT_SERVING)
		vmq_warn("cluster", "%s", text);
	told->stranded = stranded->id;
}

void
roll_tell_status(Cluster *cluster, const Agent *agent, const Keeper *keeper, RollStatus *told,
                 unsigned n_replicas)
{
	const Map *map = agent_get_map(agent);
	AgentHold  hold = agent_get_hold(agent);
	bool       has_copy = agent_count_replicas(agent, cluster->journal) > 0;
	bool       lacks_copy = !has_copy && n_replicas > 0 && map != NULL && map->n_members > 1;
	int64_t    n_copies = 0;

	for (unsigned i = 0; map != NULL && i < map->n_journals; i++)
		n_copies += keeper_has_replica(keeper, map->journals[i].id);
	set_gauge(cluster->counters.has_copy, &told->has_copy, has_copy);
	set_gauge(cluster->counters.copies, &told->n_copies, n_copies);
	set_gauge(told->survives_gauge, &told->survives, told->get_survives(cluster));
	tell_hold(agent, told);
	if (hold != told->hold && told->hold == HOLD_NONE && cluster->stage == CLUSTER_STARTED &&
	    hold != HOLD_STOPPING)
		vmq_counter_add(cluster->counters.copy_behind, 1);

	bool is_unfit = hold == HOLD_FENCED || hold == HOLD_ISOLATED || hold == HOLD_DISK_HUNG ||
	                hold == HOLD_DISK_FULL;

	/* Once unfit, the node refuses clients until the agent reports no problem (HOLD_NONE). */
	if (cluster->is_fenced != (is_unfit || (cluster->is_fenced && hold != HOLD_NONE))) {
		cluster->is_fenced = !cluster->is_fenced;
		vmq_set_cut_off(cluster->is_fenced);
	}
	told->hold = hold;

	const char *awaited = find_awaited(cluster, agent, told);

	if (cluster->awaited == awaited && cluster->lacks_copy == lacks_copy)
		return;
	cluster->awaited = awaited;
	cluster->lacks_copy = lacks_copy;
	cluster->on_peer_changed(cluster);
}
