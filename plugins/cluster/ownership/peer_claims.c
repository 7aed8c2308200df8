/* SPDX-License-Identifier: Apache-2.0 */
/* peer_claims.c - another node: it is told of the clients that connect here, and tells of its own */
#include "ownership/peer_claims.h"

#include "link/move_message.h"
#include "ownership/takeover.h"
#include "relay/peer_priv.h"

#define LOG_INTERVAL_MS 10000

/* More claims wait until so few bytes are unsent. */
#define ROOM_BYTES (256 * 1024)

/* Without a secret anybody could take the session of any client. */
bool
peer_can_move_over(const Peer *peer, const Link *link)
{
	return peer->cluster->move_sessions && link_can(link, CLUSTER_CAP_MOVES) &&
	       link_is_authentic(link) && link_shares_records(link);
}

/* ---- Clean Starts that are kept for the peer ---- */

static bool
read_clean(const VmqMsg *msg, MoveMessage *clean)
{
	return move_message_is(vmq_msg_get_topic(msg)) &&
	       move_message_read(vmq_msg_get_payload(msg), clean) && clean->type == MOVE_CLEAN &&
	       !(clean->flags & MOVE_UNDO);
}

static void
note_clean(VmqMsg *msg, uint64_t number, bool is_sent, void *data)
{
	MoveMessage clean;

	(void) number;
	(void) is_sent;
	if (!read_clean(msg, &clean))
		return;

	g_autofree char *client_id =
		g_strndup((const char *) clean.client_id.data, clean.client_id.size);
	g_autofree char *mount = g_strndup((const char *) clean.mount.data, clean.mount.size);
	g_autofree char *username = g_strndup((const char *) clean.records.data, clean.records.size);

	claims_peer_note_clean(((const Peer *) data)->claims,
	                       &(VmqSessionOwner){client_id, mount, username, false}, clean.number);
}

/* Those that the peer has not acknowledged are in its spool, also after a restart. */
static void
recount_cleans(Peer *peer)
{
	claims_peer_forget_cleans(peer->claims);
	spool_foreach(peer->spool, false, note_clean, peer);
}

/* ---- claims ---- */

/* Whether the sessions of its clients will soon be available again. */
static bool
will_return(const Peer *peer)
{
	if (!peer->can_move || (!peer_publishes(peer) && !peer_returns(peer)))
		return false;
	return !peer->dial_refused || peer->has_journal;
}

/*
 * Claims and their answers go over the link that their sender has dialled, after the messages that
 * were published before. So there must be one in each direction.
 */
static void
on_links_changed(Peer *peer, void *takeover)
{
	if (peer_is_listed(peer) && peer->cluster->move_sessions)
		claims_peer_list(peer->claims);
	if (peer->up_ms != 0 && peer->accepted->len > 0 && link_can(peer->dialled, "claims")) {
		peer->can_move = peer_can_move_over(peer, peer->dialled) &&
		                 peer_can_move_over(peer, peer->accepted->pdata[0]);
		claims_peer_connect(peer->claims, peer->can_move);
	} else {
		claims_peer_disconnect(peer->claims, will_return(peer));
	}
	takeover_schedule(takeover);
}

/*
 * This node was just started. If the peer is dead, another one will go on with its sessions
 * (takeover), so clients wait for that.
 */
static void
on_expected(Peer *peer, void *takeover)
{
	if (!peer_returns(peer) && !peer_is_listed(peer))
		return;
	if (peer_is_listed(peer))
		recount_cleans(peer);
	peer->can_move = peer->cluster->move_sessions && peer->cluster->link.accept_tls != NULL;
	on_links_changed(peer, takeover);
}

void
peer_claims_set_absent(Peer *peer, GHashTable *ids)
{
	claims_peer_set_absent(peer->claims, ids);
	takeover_schedule(peer->cluster->takeover);
}

static void
on_frame(Peer *peer, Link *link, const Frame *frame, void *takeover)
{
	if (peer->up_ms != 0 &&
	    link_get_unsent(peer->dialled) / 2 > peer->cluster->max_unsent_bytes) {
		vmq_counter_add(peer->cluster->counters.link_downs, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s asks about clients and does not read the answers "
		                 "(max_unsent_bytes): its link is closed",
		                 peer->name);
		peer_close_accepted(peer, link, "it does not read answers (max_unsent_bytes)");
		return;
	}
	if (claims_peer_must_recount(peer->claims, vmq_now_ms()))
		recount_cleans(peer);
	claims_receive(peer->claims, link_is_authentic(link), peer_can_move_over(peer, link), frame);
	takeover_schedule(takeover);
}

/* ---- functions for claims.h ---- */

static void
send_frames(void *data, const GByteArray *frames)
{
	const Peer *peer = data;

	link_send(peer->dialled, frames);
}

static bool
has_room(void *data)
{
	const Peer *peer = data;

	return link_get_unsent(peer->dialled) < ROOM_BYTES;
}

static bool
has_messages(void *data)
{
	const Peer *peer = data;

	return spool_get_unsent(peer->spool) == 0;
}

static const ClaimsPeerOps ops = {
	.send = send_frames,
	.has_room = has_room,
	.has_messages = has_messages,
};

/* ---- life ---- */

static void
on_added(Peer *peer, void *takeover)
{
	peer->claims = claims_peer_new(takeover_get_claims(takeover), peer->name, &ops, peer);
}

static void
on_freed(Peer *peer, void *takeover)
{
	claims_peer_free(g_steal_pointer(&peer->claims));
	takeover_schedule(takeover);
}

void
peer_claims_observe(Observers *observers, Takeover *takeover)
{
	observers_add(observers, PEER_EVENT_ADDED, on_added, takeover);
	observers_add(observers, PEER_EVENT_FREED, on_freed, takeover);
	observers_add(observers, PEER_EVENT_EXPECTED, on_expected, takeover);
	observers_add(observers, PEER_EVENT_LINKS_CHANGED, on_links_changed, takeover);
	observers_handle_frames(observers, FRAME_CLAIMS, PEER_ANY_LINK, on_frame, takeover);
	observers_handle_frames(observers, FRAME_CLAIM_ANSWERS, PEER_ANY_LINK, on_frame, takeover);
}
