/* SPDX-License-Identifier: Apache-2.0 */
/* peer_claims.c - another node: it is told of the clients that connect here, and tells of its own */
#include "peer_priv.h"

#define LOG_INTERVAL_MS 10000

/* A node that stops waits so long for a peer that does not say whether a session comes from there. */
#define ANSWER_MS 1000

/* More claims wait until so few bytes are unsent. */
#define ROOM_BYTES (256 * 1024)

/* Without a secret anybody could take the session of any client. */
static bool
can_move_over(const Peer *peer, const Link *link)
{
	return peer->cluster->move_sessions && link_can(link, CLUSTER_CAP_MOVES) &&
	       link_is_authentic(link);
}

/* ---- functions for moves.h ---- */

static const char *
get_name(const void *peer)
{
	return ((const Peer *) peer)->name;
}

static ClaimsPeer *
get_claims(const void *peer)
{
	return ((const Peer *) peer)->claims;
}

static VmqAddr
get_sink(const void *peer)
{
	return ((const Peer *) peer)->sink;
}

static SpoolLoad *
get_load(const void *peer)
{
	return spool_get_load(((const Peer *) peer)->spool);
}

static bool
publishes(const void *data)
{
	const Peer *peer = data;

	/* Datagrams may be lost while its links work. */
	return !vmq_addr_is_none(peer->sink) && (!peer->is_dead || peer->accepted->len > 0) &&
	       !peer->said_goodbye && !peer->seems_ended;
}

/* Also one that was just started, and has only one of its two links. Its messages may be on their way. */
static bool
sets_marks(const void *data)
{
	const Peer *peer = data;

	return publishes(peer) &&
	       (peer->can_move || (peer->up_ms != 0 && can_move_over(peer, peer->dialled)) ||
	        (peer->accepted->len > 0 && can_move_over(peer, peer->accepted->pdata[0])));
}

static bool
returns(const void *peer)
{
	return peer_returns(peer);
}

static int64_t
get_silence_ms(const void *data)
{
	const Peer *peer = data;

	return vmq_now_ms() - gossip_get_last_sign(peer->cluster->gossip, peer->name);
}

static bool
is_stopping(const void *peer)
{
	return ((const Peer *) peer)->is_stopping;
}

bool
peer_takes_sessions(const Peer *peer)
{
	return peer->can_move && publishes(peer) && !peer->is_dead && !peer->is_full &&
	       !peer->is_stopping && peer->up_ms != 0 && peer->accepted->len > 0;
}

/* As a message that is neither kept nor acknowledged. */
static GByteArray *
make_frame(const Peer *peer, const VmqMsg *msg)
{
	GByteArray  *frame = g_byte_array_new();
	FramePublish publish = {.topic = vmq_msg_get_topic(msg),
	                        .payload = vmq_msg_get_payload(msg),
	                        .origin = peer->cluster->node_id};

	frame_put_publish(frame, &publish, NULL);
	return frame;
}

static void
tell_arrival(void *data, const VmqMsg *msg)
{
	const Peer *peer = data;
	g_autoptr(GByteArray) frame = make_frame(peer, msg);

	for (guint i = 0; i < peer->accepted->len; i++) {
		Link *link = peer->accepted->pdata[i];

		/* One that does not know the whole interest yet is told later. */
		if (can_move_over(peer, link) && link_get_told(link) == NULL)
			link_send(link, frame);
	}
}

static void
when_received(void *peer, uint64_t number, VmqInvokeFunc func, void *data)
{
	peer_when_received(peer, number, func, data);
}

static void
on_answers(Cluster *cluster)
{
	takeover_schedule(cluster->takeover);
}

const MovesOps peer_moves_ops = {
	.get_name = get_name,
	.get_claims = get_claims,
	.get_sink = get_sink,
	.get_load = get_load,
	.sets_marks = sets_marks,
	.publishes = publishes,
	.returns = returns,
	.get_silence_ms = get_silence_ms,
	.is_stopping = is_stopping,
	.tell_arrival = tell_arrival,
	.when_received = when_received,
	.on_answers = on_answers,
};

/* ---- a node that stops ---- */

static void
tell(const Peer *peer, const MoveMessage *message)
{
	g_autoptr(VmqMsg) msg = move_message_new(message);
	g_autoptr(GByteArray) frame = make_frame(peer, msg);

	link_send(peer->dialled, frame);
}

bool
peer_may_send_sessions(Peer *peer)
{
	if (peer->sends_none || !peer->can_move || peer->up_ms == 0 || peer->accepted->len == 0)
		return false;
	if (peer->answered_ms == 0)
		peer->answered_ms = vmq_now_ms();
	tell(peer, &(MoveMessage){.type = MOVE_STOPPING});
	return vmq_now_ms() - peer->answered_ms < ANSWER_MS;
}

/*
 * All that has been sent of sessions has arrived when their moves are over. So the answer need not stay in
 * order with messages.
 */
bool
peer_hear_of_stop(Peer *peer, VmqBytes payload)
{
	MoveMessage message;

	if (!move_message_read(payload, &message))
		return false;
	if (message.type == MOVE_STOPPING) {
		peer->is_stopping = true;
		if (peer->up_ms != 0)
			tell(peer,
			     &(MoveMessage){.type = MOVE_COMING,
			                    .flags = moves_go_to(peer->cluster->moves, peer->name)
			                                     ? 0
			                                     : MOVE_NONE});
		return true;
	}
	if (message.type != MOVE_COMING)
		return false;
	peer->answered_ms = vmq_now_ms();
	peer->sends_none = message.flags & MOVE_NONE;
	return true;
}

/* ---- claims ---- */

/* Whether the sessions of its clients will soon be available again. */
static bool
will_return(const Peer *peer)
{
	if (!peer->can_move || (!publishes(peer) && !returns(peer)))
		return false;
	return !peer->dial_refused || peer->has_journal;
}

/*
 * Claims and their answers go over the link that their sender has dialled, after the messages that
 * were published before. So there must be one in each direction.
 */
void
peer_update_claims(Peer *peer)
{
	if (peer->up_ms != 0 && peer->accepted->len > 0 && link_can(peer->dialled, "claims")) {
		peer->can_move = can_move_over(peer, peer->dialled) &&
		                 can_move_over(peer, peer->accepted->pdata[0]);
		claims_peer_connect(peer->claims, peer->can_move);
	} else {
		claims_peer_disconnect(peer->claims, will_return(peer));
	}
	takeover_schedule(peer->cluster->takeover);
}

void
peer_expect_sessions(Peer *peer)
{
	if (!peer_returns(peer))
		return;
	peer->can_move = peer->cluster->move_sessions && peer->cluster->link.accept_tls != NULL;
	peer_update_claims(peer);
}

bool
peer_receive_claims(Peer *peer, const Link *link, const Frame *frame)
{
	if (peer->up_ms != 0 &&
	    link_get_unsent(peer->dialled) / 2 > peer->cluster->max_unsent_bytes) {
		vmq_counter_add(peer->cluster->counters.link_downs, 1);
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s asks about clients and does not read the answers "
		                 "(max_unsent_bytes): its link is closed",
		                 peer->name);
		return false;
	}
	claims_receive(peer->claims, link_is_authentic(link), can_move_over(peer, link), frame);
	takeover_schedule(peer->cluster->takeover);
	return true;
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

void
peer_claims_init(Peer *peer)
{
	peer->claims = claims_peer_new(takeover_get_claims(peer->cluster->takeover), peer->name,
	                               &ops, peer);
}
