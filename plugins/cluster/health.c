/* SPDX-License-Identifier: Apache-2.0 */
/* health.c - what the cluster adds to the verdict of this node */
#include "health.h"

#include "failover/member.h"
#include "gossip/seeds.h"
#include "relay/peer.h"

#include <internal/control.h>
#include <vibemq/journal.h>

/* The verdict names a peer that has acknowledged none of its waiting messages for this long. */
#define STALL_S 15

static const Agent *
get_agent(const Cluster *cluster)
{
	return cluster->member != NULL ? member_get_agent(cluster->member) : NULL;
}

static int
compare_names(gconstpointer a, gconstpointer b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

GPtrArray *
health_find_down(const Cluster *cluster)
{
	const Agent *agent = get_agent(cluster);
	const Map   *map = agent != NULL ? agent_get_map(agent) : NULL;
	GPtrArray   *names = g_ptr_array_new();

	for (unsigned i = 0; map != NULL && i < map->n_members; i++)
		if (agent_guess(agent, &map->members[i]) != AGENT_MEMBER_UP &&
		    !g_str_equal(map->members[i].name, cluster->node_id))
			g_ptr_array_add(names, map->members[i].name);
	for (unsigned i = 0; map != NULL && i < map->n_lost; i++)
		if (!g_str_equal(map->lost[i].name, cluster->node_id))
			g_ptr_array_add(names, map->lost[i].name);
	FOR_EACH_PEER (peer, cluster)
		if (!peer_is_listed(peer) && !peer_has_links(peer) && peer->life != PEER_ALIVE &&
		    !peer->said_goodbye && (map == NULL || map_find_name(map, peer->name) == NULL))
			g_ptr_array_add(names, peer->name);
	g_ptr_array_sort(names, compare_names);
	return names;
}

static char *
join_names(const GPtrArray *names)
{
	GString *text = g_string_new(NULL);

	for (unsigned i = 0; i < names->len; i++)
		g_string_append_printf(text, "%s%s", i > 0 ? ", " : "", (char *) names->pdata[i]);
	return g_string_free(text, FALSE);
}

/* Whether a member is neither heard nor taken for dead, as all are for a node that has just started. */
static bool
is_one_silent(const Agent *agent)
{
	const Map *map = agent != NULL ? agent_get_map(agent) : NULL;

	for (unsigned i = 0; map != NULL && i < map->n_members; i++)
		if (agent_guess(agent, &map->members[i]) == AGENT_MEMBER_SILENT)
			return true;
	return false;
}

/* Whether the member, which may be NULL, was told to stop. */
static bool
stops(const Agent *agent, const MapMember *member)
{
	bool is_stopping = false;

	if (member != NULL)
		agent_find_heard(agent, member, &is_stopping);
	return member != NULL && (member->is_leaving || is_stopping);
}

static bool
does_one_stop(const Agent *agent, const Map *map)
{
	for (unsigned i = 0; i < map->n_members; i++)
		if (stops(agent, &map->members[i]))
			return true;
	return false;
}

static bool
have_all_stopped(const Cluster *cluster, const Agent *agent, const GPtrArray *down)
{
	const Map *map = agent != NULL ? agent_get_map(agent) : NULL;

	for (unsigned i = 0; i < down->len; i++) {
		bool has_stopped = map != NULL && stops(agent, map_find_name(map, down->pdata[i]));

		FOR_EACH_PEER (peer, cluster)
			has_stopped |=
				peer->said_goodbye && g_str_equal(peer->name, down->pdata[i]);
		if (!has_stopped)
			return false;
	}
	return true;
}

/* Returns `advice` with unresolved seeds, and the ports of these nodes as far as gossip has told them. */
static char *
advise_ports(const Cluster *cluster, const char *advice, const GPtrArray *names)
{
	GString *text = g_string_new(advice);

	for (char *const *name = seeds_get_unknown(cluster->seeds); name != NULL && *name != NULL;
	     name++)
		g_string_append_printf(text, "; the seed %s does not resolve", *name);
	g_string_append(text, "; a firewall must pass the UDP port of gossip");
	for (unsigned i = 0; i < names->len; i++) {
		const Node *node = state_find_name(gossip_state(cluster->gossip), names->pdata[i]);
		VmqBytes    link = node != NULL ? node_get(node, "peer_addr") : (VmqBytes){0};

		if (link.size > 0)
			g_string_append_printf(text, " and %.*s/tcp", (int) link.size,
			                       (const char *) link.data);
	}
	return g_string_free(text, FALSE);
}

static bool
lacks_link(const Peer *peer)
{
	return !peer_has_links(peer) && !peer->entry.is_draining && !peer->said_goodbye;
}

const char *
health_find_unlinked(const Cluster *cluster)
{
	FOR_EACH_PEER (peer, cluster)
		if (lacks_link(peer))
			return peer->name;
	return NULL;
}

/* Each node dials the other, so the address of either can be wrong, or its port closed. */
static void
report_missing_link(const Cluster *cluster, const Peer *peer, VmqHealth *health)
{
	const char *theirs =
		peer_get_dialled(peer) == NULL ? dialler_get_address(peer->dialler) : NULL;
	char ours[NODE_ADDRESS_BYTES];

	node_address_format(&cluster->peer_address.address, ours);

	g_autofree char *remedy = g_strdup_printf(
		"if this lasts, check that %s is reached at %s/tcp, which it advertises: open that "
		"port in the firewall, or "
		"set its peer_advertise_addr and gossip_advertise_addr",
		theirs != NULL ? peer->name : cluster->node_id, theirs != NULL ? theirs : ours);

	vmq_health_report(health, VMQ_DEGRADED, "no_link", remedy,
	                  "%s has no link with %s, so messages between them wait", cluster->node_id,
	                  peer->name);
}

static void
check_nodes(const Cluster *cluster, const Agent *agent, VmqHealth *health)
{
	AgentHold hold = agent != NULL ? agent_get_hold(agent) : HOLD_NONE;
	bool      is_apart = hold == HOLD_FENCED || hold == HOLD_CUT || hold == HOLD_ISOLATED;
	bool      is_unsure = is_one_silent(agent);
	g_autoptr(GPtrArray) down = health_find_down(cluster);
	g_autofree char *names = join_names(down);
	g_autofree char *remedy = g_strdup_printf(
		"start or reconnect %s%s", names,
		cluster->has_map && !is_unsure
			? "; if it is running, run `vibemqctl health` on that node; "
			  "replace a node that is gone for good, or run "
			  "`vibemqctl cluster remove NODE`"
			: "");

	if (down->len > 0 && is_unsure && !is_apart && !cluster->is_ready) {
		g_autofree char *advice = advise_ports(
			cluster, "wait; if this lasts, check those nodes and the network", down);

		vmq_health_report(health, VMQ_DEGRADED, "node_down", advice,
		                  "%s is starting, and has not heard from %s yet", cluster->node_id,
		                  names);
		return;
	}
	for (unsigned i = 0; i < down->len; i++)
		vmq_health_list_down(health, down->pdata[i]);
	if (hold == HOLD_DISK_HUNG || cluster->is_drained) /* so the others drop their links */
		return;
	if (down->len > 0 && is_apart) {
		g_autofree char *advice = advise_ports(
			cluster, "start what is down, or check the network: others may still serve",
			down);

		vmq_health_report(health, VMQ_DEGRADED, "node_down", advice, "%s does not reach %s",
		                  cluster->node_id, names);
		return;
	}
	if (down->len > 0) {
		vmq_health_report(health, VMQ_DEGRADED, "node_down", remedy, "%s %s down", names,
		                  down->len > 1 ? "are" : "is");
		vmq_health_set_planned(health, have_all_stopped(cluster, agent, down));
		return;
	}
	FOR_EACH_PEER (peer, cluster)
		if (lacks_link(peer))
			report_missing_link(cluster, peer, health);
}

static void
check_journals(const Cluster *cluster, const Agent *agent, const Map *map, VmqHealth *health)
{
	g_autofree MapLoad *loads = map_count_loads(map);

	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].state == MAP_DRAINING) {
			vmq_health_report(
				health, VMQ_DEGRADED, "handover",
				"wait; if this lasts, look for \"cannot retire yet\" in the logs",
				"the sessions of %s are moving to other nodes",
				map->journals[i].origin);
			vmq_health_set_planned(
				health,
				stops(agent, map_find_disk(map, map->journals[i].writer_disk)));
		}
	for (unsigned i = 0; i < map->n_members; i++)
		if (loads[i].n_written == 0 && !agent_awaits_room(agent, map->members[i].disk) &&
		    agent_guess(agent, &map->members[i]) == AGENT_MEMBER_UP) {
			vmq_health_report(
				health, VMQ_DEGRADED, "no_journal",
				"wait; if this lasts, run `vibemqctl health` on that node",
				"%s %s, so it serves no clients", map->members[i].name,
				map->members[i].is_leaving ? "is leaving the cluster"
							   : "has no journal");
			vmq_health_set_planned(health, stops(agent, &map->members[i]));
		}
	if (agent_get_journal(agent) == 0)
		return;
	if (cluster->lacks_copy || (agent_should_list_replica(agent) &&
	                            agent_count_listed(agent, cluster->journal) == 1)) {
		vmq_health_report(
			health, VMQ_DEGRADED, "no_replica",
			"wait; if this lasts, check the disks and logs of the other nodes",
			"the journal of %s has no replica that is in sync", cluster->node_id);
		vmq_health_set_planned(health, does_one_stop(agent, map));
	}
}

static void
check_readable(const Cluster *cluster, const Map *map, const MapJournal *entry, VmqHealth *health)
{
	const char *error = member_get_read_error(cluster->member, entry->id);

	for (unsigned i = 0; error != NULL && i < entry->in_sync.n; i++) {
		const MapMember *other = map_find_disk(map, entry->in_sync.disks[i]);

		if (other == NULL || other->disk == entry->writer_disk)
			continue;

		g_autofree char *remedy = g_strdup_printf(
			"start or reconnect %s with its disk; only if that is gone for good, run "
			"`vibemqctl cluster remove %s --force`, which loses the damaged part",
			other->name, other->name);

		vmq_health_report(health, VMQ_DEGRADED, "disk_damaged", remedy,
		                  "the sessions of %s wait for a whole copy on %s, because %s "
		                  "cannot read its replica (%s)",
		                  entry->origin, other->name, cluster->node_id, error);
	}
}

static void
check_segments(const Cluster *cluster, const Agent *agent, VmqHealth *health)
{
	ReplicatorStatus status = member_get_segments(cluster->member);

	if (status.n_away > 0)
		vmq_health_report(
			health, VMQ_DEGRADED, "segments_away", NULL,
			"long queues wait for %u segments that no node in reach has: start "
			"or reconnect %s",
			status.n_away, status.absent);
	if (status.n_short > 0) {
		vmq_health_report(health, VMQ_DEGRADED, "segments_short",
		                  "wait; if this lasts, check the disks and logs of all nodes",
		                  "%u segments of long queues have too few copies", status.n_short);
		vmq_health_set_planned(health, does_one_stop(agent, agent_get_map(agent)));
	}
}

static void
check_disks(const Agent *agent, const Map *map, VmqHealth *health)
{
	if (vmq_journal_is_full() && agent_get_journal(agent) != 0 && map->n_members > 1)
		vmq_health_extend_remedy(
			health, "disk_full",
			", or stop this node if the others have room for its sessions");
	for (unsigned i = 0; i < map->n_members; i++)
		if (map->members[i].disk != agent_get_disk(agent) &&
		    agent_awaits_room(agent, map->members[i].disk))
			vmq_health_report(health, VMQ_DEGRADED, "disk_full",
			                  "free some space there, and it returns by itself",
			                  "the disk of %s is full, so it serves no clients",
			                  map->members[i].name);
	for (unsigned i = 0; i < map->n_members; i++)
		if (agent_get_speed(agent, map->members[i].disk) == SPEED_LASTING)
			vmq_health_report(
				health, VMQ_DEGRADED, "disk_slow",
				"check that disk, or stop that node; meanwhile replicas and "
				"segments go to other disks if they can",
				"the disk of %s is much slower than the others",
				map->members[i].name);
}

static void
check_spools(const Cluster *cluster, VmqHealth *health)
{
	FOR_EACH_PEER (peer, cluster)
		if (peer_has_links(peer) && spool_has_overflow(peer_get_spool(peer)))
			vmq_health_report(
				health, VMQ_DEGRADED, "spool_on_disk",
				"wait; `vibemqctl peers` shows how many messages are left",
				"%s is still taking messages that have waited on the disk of %s, "
				"and "
				"later messages and persistent clients there wait behind them",
				peer->name, cluster->node_id);
}

/* check_nodes() reports a peer that lacks a link. */
static void
check_stalls(const Cluster *cluster, VmqHealth *health)
{
	FOR_EACH_PEER (peer, cluster)
		if (peer_has_links(peer) && outbox_get_stall_ms(peer->outbox) >= STALL_S * 1000)
			vmq_health_report(
				health, VMQ_DEGRADED, "peer_stalled",
				"check that node's disk and health, and the network between the "
				"two: firewalls, bandwidth and MTU",
				"%s has acknowledged none of the messages from %s for over %d s, "
				"so they wait",
				peer->name, cluster->node_id, STALL_S);
}

static void
check(void *state, VmqHealth *health)
{
	const Cluster *cluster = state;
	const Agent   *agent = get_agent(cluster);
	const Map     *map = agent != NULL ? agent_get_map(agent) : NULL;

	for (unsigned i = 0; map != NULL && i < map->n_journals; i++)
		check_readable(cluster, map, &map->journals[i], health);
	if (agent != NULL && agent_get_store_problem(agent) != NULL)
		vmq_health_report(health, VMQ_DEGRADED, "coordinator", NULL,
		                  "no failover is possible: %s", agent_get_store_problem(agent));
	if (agent != NULL && agent_is_stop_prepared(agent)) {
		vmq_health_report(health, VMQ_DEGRADED, "stop_prepared", NULL,
		                  AGENT_STOP_IS_PREPARED);
		vmq_health_set_planned(health, true);
	}
	check_nodes(cluster, agent, health);
	check_stalls(cluster, health);
	if (agent == NULL || agent_get_map(agent) == NULL)
		return;
	if (member_get_mapless_node(cluster->member) != NULL)
		vmq_health_report(health, VMQ_DEGRADED, "old_node", "give it " CLUSTER_MAP_OPTIONS,
		                  "%s has no cluster map, so nothing fails over",
		                  member_get_mapless_node(cluster->member));
	check_disks(agent, agent_get_map(agent), health);
	check_spools(cluster, health);
	check_journals(cluster, agent, agent_get_map(agent), health);
	check_segments(cluster, agent, health);
}

void
health_add_check(Cluster *cluster)
{
	vmq_health_add_check(cluster->host, check, cluster);
}
