/* SPDX-License-Identifier: Apache-2.0 */
/* goodbye.c - this node stops */
#include "goodbye.h"

#include "failover/member.h"
#include "migration/handover.h"
#include "migration/peer_moves.h"
#include "relay/groups/groups.h"

#include <stdlib.h>
#include <unistd.h>

#include <vibemq/log.h>

/* How often it is checked whether the peers have acknowledged all messages. */
#define INTERVAL_MS 10

/* ---- one peer ---- */

/* Messages for shared groups that wait for a peer without a link go to others. */
static void
begin_stop(Peer *peer)
{
	outbox_send_spool(peer->outbox); /* it may have paused */
	if (peer_get_dialled(peer) != NULL || peer->rules->is_awaited)
		return;
	peer_forget_groups(peer);
	peer_move_messages(peer);
}

/* Whether the peer has all messages that were published for it, as far as it acknowledges them. */
static bool
has_everything(const Peer *peer)
{
	const Link *link = dialler_get_link(peer->dialler);

	return !push_is_running(peer->push) && spool_get_length(peer_get_spool(peer)) == 0 &&
	       (link == NULL || link_get_unsent(link) == 0);
}

static bool
needs_nothing(const Peer *peer)
{
	if (peer->farewell != FAREWELL_NONE)
		return peer->farewell == FAREWELL_QUITS;
	return spool_get_length(peer_get_spool(peer)) == 0 && peer_sends_no_sessions(peer);
}

/* `may_need`: there are messages that may still go to the peer. */
static bool
is_served(const Peer *peer, bool may_need)
{
	/* A peer that stops, too, sends no more acknowledgements. */
	return peer->farewell != FAREWELL_NONE || peer_get_dialled(peer) == NULL ||
	       peer->said_goodbye || (has_everything(peer) && !may_need);
}

static void
say_goodbye_to(Peer *peer)
{
	bool     is_done = peer->said_goodbye || has_everything(peer);
	Farewell farewell = needs_nothing(peer) ? FAREWELL_QUITS : FAREWELL_OWING;

	if (peer->farewell != FAREWELL_NONE)
		return;
	dialler_stop(peer->dialler);
	if (!peer->rules->is_awaited) /* else the next writer of this journal needs them */
		peer_forget_groups(peer);
	/*
	 * Acknowledges everything first. The peer gives unacknowledged messages of shared groups to other
	 * members.
	 */
	inbox_send_ack(peer->inbox);
	if (peer_get_dialled(peer) != NULL)
		link_say_goodbye(peer_get_dialled(peer));
	else if (!is_done && outbox_is_kept(peer->outbox))
		vmq_info(
			"cluster",
			"peer %s is not connected: it gets the messages that were kept for it when "
			"this node has been started again",
			peer->name);
	else if (!is_done)
		vmq_warn("cluster",
		         "peer %s is not connected: this node stops, and the messages that it "
		         "kept for the peer are lost",
		         peer->name);
	peer->farewell = farewell;
}

/* ---- all peers ---- */

/* Whether nothing is left here that a peer or a client may need, and nothing can arrive any more. */
static bool
has_nothing_left(const Cluster *cluster)
{
	if (cluster->member != NULL)
		return member_has_left(cluster->member);
	if (!handover_is_complete(cluster->handover) || cluster->missed != NULL ||
	    groups_are_waiting(cluster->groups))
		return false;
	FOR_EACH_PEER (peer, cluster)
		if (!needs_nothing(peer))
			return false;
	return true;
}

static void
tell_that_nothing_is_left(Cluster *cluster)
{
	cluster_add_capability(cluster, CLUSTER_CAP_LEFT);
	gossip_set(cluster->gossip, "x.caps", cluster->link.caps, vmq_now_ms());
	gossip_leave(cluster->gossip, vmq_now_ms());
}

/* Then a peer whose replica has stopped acknowledges nothing. The journal keeps its messages. */
static bool
do_all_stop(const Cluster *cluster)
{
	const Agent *agent = cluster->member != NULL ? member_get_agent(cluster->member) : NULL;

	return agent != NULL && agent_is_stop_prepared(agent);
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

	FOR_EACH_PEER (peer, cluster)
		if (is_held || (is_safe && (do_all_stop(cluster) || is_served(peer, may_need))))
			say_goodbye_to(peer);
		else
			is_done = false;
	if (!is_done || (!is_safe && !is_held))
		return false;

	unsigned n_owed = cluster->member != NULL ? member_count_owed_segments(cluster->member) : 0;

	if (n_owed > 0)
		vmq_warn(
			"cluster",
			"this node remains a member, as it could not hand over %u segments within "
			"drain_timeout: start it again, or keep its disk until `vibemqctl cluster` "
			"no longer lists it",
			n_owed);
	else if (has_nothing_left(cluster))
		vmq_info(
			"cluster",
			"this node holds no more data, so the others will not wait for its return");
	if (has_nothing_left(cluster))
		tell_that_nothing_is_left(cluster);
	member_note_stop(cluster->member);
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

static void
empty_group_queues(G_GNUC_UNUSED void *unused)
{
	vmq_keepers_close(false);
}

void
goodbye_hand_over(Cluster *cluster)
{
	if (cluster->stand_in != NULL) /* its node starts another one, or ends, too */
		_exit(EXIT_SUCCESS);
	for (unsigned i = 0; !cluster->move_sessions && i < vmq_workers(); i++)
		vmq_invoke(i, empty_group_queues, NULL, NULL);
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
	if (cluster->gossip == NULL)
		return;
	cluster->stopping = true;
	handover_end(cluster->handover);
	FOR_EACH_PEER (peer, cluster)
		begin_stop(peer);
	gossip_leave(cluster->gossip, vmq_now_ms());
	if (say_goodbye(cluster))
		return;
	vmq_stop_hold(cluster->host);
	cluster->goodbye_timer = vmq_timer_new(on_timer, cluster);
	vmq_timer_set(cluster->goodbye_timer, INTERVAL_MS);
}
