/* SPDX-License-Identifier: Apache-2.0 */
/* goodbye.c - this node stops */
#include "goodbye.h"

#include "failover/member.h"
#include "migration/handover.h"
#include "relay/groups.h"
#include "relay/peer.h"

#include <stdlib.h>
#include <unistd.h>

#include <vibemq/log.h>

/* How often it is checked whether the peers have acknowledged all messages. */
#define INTERVAL_MS 10

/* Whether nothing is left here that a peer or a client may need, and nothing can arrive any more. */
static bool
has_nothing_left(const Cluster *cluster)
{
	GHashTableIter iter;
	gpointer       peer;

	if (cluster->member != NULL)
		return member_has_left(cluster->member);
	if (!handover_is_complete(cluster->handover) || cluster->missed != NULL ||
	    groups_are_waiting(cluster->groups))
		return false;
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (!peer_needs_nothing(peer))
			return false;
	return true;
}

static void
tell_that_nothing_is_left(Cluster *cluster)
{
	vmq_info("cluster", "nothing is left on this node, so nobody waits for it");
	cluster_add_capability(cluster, CLUSTER_CAP_LEFT);
	gossip_set(cluster->gossip, "x.caps", cluster->link.caps, vmq_now_ms());
	gossip_leave(cluster->gossip, vmq_now_ms());
}

/*
 * Returns whether all peers have the messages that were published here, and have been told. If
 * acknowledgements are held, nothing is worth waiting for: the journal has the rest, or has retired.
 * With a map that also holds for messages without a member, which wait for every absent journal.
 */
static bool
say_goodbye(Cluster *cluster)
{
	bool           is_done = true;
	bool           may_need = cluster->member == NULL && groups_are_waiting(cluster->groups);
	bool           is_held = cluster->member != NULL && !member_is_flowing(cluster->member);
	bool           is_safe = cluster->member == NULL || vmq_journal_is_safe(vmq_journal_mark());
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (is_held || (is_safe && peer_is_served(peer, may_need)))
			peer_say_goodbye(peer);
		else
			is_done = false;
	if (!is_done || (!is_safe && !is_held))
		return false;
	if (has_nothing_left(cluster))
		tell_that_nothing_is_left(cluster);
	return true;
}

static void
on_timer(void *data)
{
	Cluster *cluster = data;

	if (say_goodbye(cluster))
		vmq_stop_done(cluster->host);
	else
		vmq_timer_set(cluster->goodbye_timer, INTERVAL_MS);
}

static void
on_handed_over(Cluster *cluster)
{
	if (!cluster->stopping) /* else the broker has not waited for it */
		vmq_stop_done(cluster->host);
}

void
goodbye_hand_over(Cluster *cluster)
{
	if (cluster->stand_in != NULL) /* its node starts another one, or ends, too */
		_exit(EXIT_SUCCESS);
	if (cluster->gossip == NULL || !cluster->move_sessions)
		return;
	vmq_stop_hold(cluster->host);
	if (cluster->member != NULL)
		member_stop(cluster->member, on_handed_over);
	else
		cluster->handover = handover_new(cluster, on_handed_over);
}

/*
 * Tells the other nodes, so that they need not wait for the failure detector, and VibeMQ nodes forget the
 * filters of this one (PROTOCOL.md, 3.12 and 6.13).
 */
void
goodbye_begin(Cluster *cluster)
{
	GHashTableIter iter;
	gpointer       peer;

	if (cluster->gossip == NULL)
		return;
	cluster->stopping = true;
	handover_end(cluster->handover);
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_begin_stop(peer);
	gossip_leave(cluster->gossip, vmq_now_ms());
	if (say_goodbye(cluster))
		return;
	vmq_stop_hold(cluster->host);
	cluster->goodbye_timer = vmq_timer_new(on_timer, cluster);
	vmq_timer_set(cluster->goodbye_timer, INTERVAL_MS);
}
