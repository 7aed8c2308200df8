/* SPDX-License-Identifier: Apache-2.0 */
/* pending.c - nodes that dial this one, until it is known which ones they are */
#include "pending.h"

#include "failover/member.h"
#include "link/protection.h"
#include "relay/directory.h"
#include "relay/peer.h"

/*
 * Links are accepted from this many nodes that gossip has not told of yet, since each takes memory
 * for a while. Other nodes are accepted as soon as gossip has told of them.
 */
#define MAX_UNANNOUNCED 1000

/* Accepted connections that are not yet the link of a peer: each needs a descriptor. */
#define MAX_PENDING_LINKS 256

#define LOG_INTERVAL_MS 60000

static bool
is_acceptable(Cluster *cluster, const char *name)
{
	if (g_hash_table_contains(cluster->peers, name) ||
	    gossip_newest(cluster->gossip, name) != NULL)
		return true;
	if (cluster->n_unannounced < MAX_UNANNOUNCED) {
		cluster->n_unannounced++;
		return true;
	}
	vmq_counter_add(cluster->counters.refused_strangers, 1);
	vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
	                 "a link from node %s was refused: gossip has not told of that node yet, "
	                 "and %d such nodes have been accepted before",
	                 name, MAX_UNANNOUNCED);
	return false;
}

/* Whether a link is one of a journal of the map. To a node without a map it is that of a name. */
static bool
is_of_journal(const Cluster *cluster, const Link *link)
{
	return cluster->has_map && link_can(link, CLUSTER_CAP_MAP);
}

/* The other node dials again, and by then both know the same version of the map. */
static bool
is_welcome(const Cluster *cluster, const Link *link)
{
	if (cluster->stage != CLUSTER_STARTED || link_can(link, GOSSIP_RESTORING))
		return false;
	if (is_of_journal(cluster, link))
		return cluster->is_listed && link_get_key_name(link) != NULL &&
		       directory_find_dialler(cluster, link) != NULL;

	const Peer *peer = g_hash_table_lookup(cluster->peers, link_get_node_id(link));

	return cluster->stand_in == NULL && (peer == NULL || !peer_is_listed(peer));
}

static void
on_pending_hello(Link *link, VmqBytes hello, void *data)
{
	Cluster *cluster = data;
	uint64_t journal = link_get_number(link, CLUSTER_CAP_TO);
	bool     is_for_other = link_get_number(link, CLUSTER_CAP_AGENT) != 0 ||
	                    (journal != 0 && journal != cluster->journal);
	guint i;

	if ((!is_for_other && is_welcome(cluster, link)) ||
	    !g_ptr_array_find(cluster->pending_links, link, &i))
		return;
	g_ptr_array_steal_index(cluster->pending_links, i);
	if (!is_for_other || cluster->member == NULL || !member_accept(cluster->member, link, hello))
		link_free(link);
}

static void
on_pending_up(Link *link, void *data)
{
	Cluster    *cluster = data;
	const char *name = link_get_node_id(link);
	guint       i;

	if (is_of_journal(cluster, link)) {
		if (g_ptr_array_find(cluster->pending_links, link, &i))
			peer_accept_link(directory_find_dialler(cluster, link),
			                 g_ptr_array_steal_index(cluster->pending_links, i));
		return;
	}
	if (g_str_equal(name, cluster->node_id)) {
		vmq_info_limited(10000, "cluster",
		                 "a link from %s is ignored: its node has the name of this one, %s",
		                 link_get_address(link), name);
		return; /* the other end closes it, or it ends after a silence */
	}
	if (!is_acceptable(cluster, name))
		g_ptr_array_remove(cluster->pending_links, link);
	else if (g_ptr_array_find(cluster->pending_links, link, &i))
		peer_accept_link(peer_find_or_add(cluster, name),
		                 g_ptr_array_steal_index(cluster->pending_links, i));
}

static void
on_pending_down(Link *link, const char *why, void *data)
{
	Cluster *cluster = data;

	vmq_debug("cluster", "a connection from %s was closed: %s", link_get_address(link), why);
	if (!link_was_connected(link))
		protection_note_refused(cluster->protection, link, why);
	g_ptr_array_remove(cluster->pending_links, link);
}

static const LinkEvents pending_events = {
	.on_hello = on_pending_hello, .on_up = on_pending_up, .on_down = on_pending_down};

void
pending_accept(VmqStream *stream, void *data)
{
	Cluster *cluster = data;

	/* The sessions of its clients are not there yet. */
	if (cluster->stage != CLUSTER_STARTED && cluster->member == NULL) {
		vmq_stream_free(stream);
		return;
	}
	if (cluster->pending_links->len >= MAX_PENDING_LINKS) {
		vmq_counter_add(cluster->counters.pending_links_cut, 1);
		vmq_warn_limited(10000, "cluster",
		                 "%d connections to peer_addr have not become links of peers: the "
		                 "oldest is closed",
		                 MAX_PENDING_LINKS);
		g_ptr_array_remove_index(cluster->pending_links, 0);
	}
	g_ptr_array_add(cluster->pending_links,
	                link_accept(stream, &cluster->link, &pending_events, cluster));
}
