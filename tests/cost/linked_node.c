/* SPDX-License-Identifier: Apache-2.0 */
/* linked_node.c - the cluster plugin of one node, with the links of links.h */
#include "cost/linked_node.h"

#include "commands.h"
#include "control/common/commands.h"
#include "control/control.h"
#include "control/health/health.h"
#include "core/watch/traffic.h"
#include "cost/members.h"
#include "failover/member.h"
#include "failover/roll.h"
#include "gossip_setup.h"
#include "map_commands.h"
#include "relay/directory.h"
#include "relay/groups/groups.h"
#include "relay/interest/interest.h"
#include "turn.h"

#define HEX "%" G_GINT64_MODIFIER "x"

Cluster          cluster;
static Contacts *contacts;

/* ---- these replace member.c, keeper.c and the daemon, which need disks and processes ---- */

struct Member {
	RollStatus status;
};

static Member self;

Agent *
member_get_agent(G_GNUC_UNUSED const Member *member)
{
	return members.agent;
}

const char *
member_get_mapless_node(G_GNUC_UNUSED const Member *member)
{
	return NULL;
}

const char *
member_get_read_error(G_GNUC_UNUSED const Member *member, G_GNUC_UNUSED uint64_t journal)
{
	return NULL;
}

ReplicatorStatus
member_get_segments(G_GNUC_UNUSED const Member *member)
{
	return (ReplicatorStatus){0};
}

bool
member_has_replica(G_GNUC_UNUSED const Member *member, G_GNUC_UNUSED uint64_t journal)
{
	return false;
}

bool
keeper_has_replica(G_GNUC_UNUSED const Keeper *keeper, G_GNUC_UNUSED uint64_t journal)
{
	return false;
}

void
vmq_set_cut_off(G_GNUC_UNUSED bool is_cut_off)
{
	g_assert_not_reached();
}

/* ---- the node ---- */

static void
tell_group(const Cluster *own, const GByteArray *frame, G_GNUC_UNUSED const char *joined)
{
	peers_send_group_change(own, frame);
}

static const char *
get_state(void)
{
	return "ready";
}

static void
on_peer_changed(G_GNUC_UNUSED Cluster *changed)
{
}

static void
on_stream(VmqStream *stream, G_GNUC_UNUSED void *data)
{
	vmq_stream_free(stream);
}

static void
on_contact_up(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t process)
{
}

static bool
send_to_contact(uint64_t process, VmqBytes message)
{
	return contacts_send(contacts, process, message, false);
}

static void
accept_contact(unsigned i)
{
	g_autofree char *caps = g_strdup_printf("agent=" HEX " at=192.0.2.%u:7947", PROCESS(i), i);
	Link            *link = links_new(agent_get_map(members.agent)->members[i].name, caps);

	contacts_accept(contacts, link);
	link->events->on_up(link, link->data);
}

Peer *
get_peer(unsigned i)
{
	return g_hash_table_lookup(cluster.peers,
	                           g_array_index(cluster.directory, DirectoryEntry, i).key);
}

void
link_peer(unsigned i)
{
	g_autofree char *caps =
		g_strdup_printf("%s id=" HEX " disk=" HEX, cluster.link.caps, JOURNAL(i), DISK(i));
	Peer *peer = get_peer(i);

	links_answer(dialler_get_link(peer->dialler), peer->name, caps);
	peer_accept_link(peer, links_new(peer->name, caps));
}

void
apply_map(void)
{
	roll_publish(&cluster, members.agent, contacts);
}

void
tick_node(void)
{
	contacts_tick(contacts);
	agent_tick(members.agent, members.now_ms);
	g_assert_false(roll_publish(&cluster, members.agent, contacts));
	roll_tell_status(&cluster, members.agent, NULL, &self.status, 1);
}

void
start_node(unsigned n_members, const char *caps)
{
	static const ContactsEvents events = {.on_up = on_contact_up};
	static ClusterCounters      counters;
	static char                 name[] = "node000";
	static bool                 has_counters;
	GossipConfig                config = default_gossip_config;

	if (!has_counters) {
		cluster_register_counters(&counters);
		cluster_register_map_counters(&counters);
		self.status.survives_gauge = vmq_counter_register("vibemq_cluster_survives", "");
		self.status.get_survives = map_commands_get_survives;
		has_counters = true;
	}
	config.self = (NodeId){name, 1, {4, {192, 0, 2, 0}, 7946}};
	cluster = (Cluster){.node_id = name,
	                    .has_map = true,
	                    .link.caps = caps,
	                    .max_unsent_bytes = 1 << 30,
	                    .max_spool_messages = 1 << 20,
	                    .max_spool_bytes = 1 << 30,
	                    .max_filter_bytes = 1 << 30,
	                    .stuck_timeout_ms = 3600 * 1000,
	                    .coordinator = "builtin",
	                    .gossip = gossip_new(&config, &ignored_gossip_events, NULL),
	                    .observers = observers_new(),
	                    .interest = interest_new(NULL),
	                    .member = &self,
	                    .acceptor = vmq_acceptor_new("127.0.0.1:0", on_stream, NULL, NULL),
	                    .peer_address.address = config.self.address,
	                    .peers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                                   (GDestroyNotify) peer_free),
	                    .counters = counters,
	                    .on_peer_changed = on_peer_changed};
	directory_set_own(&cluster, JOURNAL(0), DISK(0), cluster.node_id);
	cluster.stage = CLUSTER_STARTED;
	cluster.groups = groups_new(&cluster, tell_group, peers_have_told_members);
	control_start();
	health_start(get_state);
	cluster.commands = commands_new(&cluster);
	map_commands_add(&cluster);

	/* The table of commands outlives the broker, so it has the state of the first run. */
	((Command *) commands_find("peers"))->state = cluster.commands;
	members_start(members_draft(n_members));
	contacts = contacts_new(&cluster, PROCESS(0), 3600 * 1000, &events, NULL);
	for (unsigned i = 1; i < members.n; i++)
		accept_contact(i);
	members.send = send_to_contact;
	apply_map();
	for (unsigned i = 1; i < members.n; i++)
		while (dialler_get_link(get_peer(i)->dialler) == NULL)
			turn_once();
}

void
stop_node(void)
{
	health_stop();
	control_stop();
	traffic_stop();
	contacts_free(contacts);
	members_stop();
	g_hash_table_unref(cluster.peers);
	commands_free(cluster.commands);
	groups_free(cluster.groups);
	interest_free(cluster.interest);
	observers_free(cluster.observers);
	vmq_acceptor_free(cluster.acceptor);
	gossip_free(cluster.gossip);
	g_array_unref(cluster.directory);
}
