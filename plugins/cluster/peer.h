/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer.h - another node: its links, its interest, and the messages for it
 *
 * Two nodes dial each other, so there are two links between them. Messages go over the link that
 * their sender dialled. In the other direction the receiver sends its filters, and checksums of its
 * retained messages.
 *
 * To the router a peer is a sink like any other: each message is sent to it once, however many of
 * its clients have subscribed to it. While the link is down messages wait in a spool (spool.h).
 *
 * Owner:   the cluster, by name.        Threads: control.
 * Memory:  bounded by max_unsent_bytes, max_spool_messages, max_spool_bytes and max_filter_bytes.
 */
#pragma once

#include "moves.h"

typedef struct Peer Peer;

/* The journal has the peer under this name, followed by its own. */
#define PEER_SINK_PREFIX "cluster/node/"

Peer       *peer_find_or_add(Cluster *cluster, const char *name);
void        peer_free(Peer *peer); /* accepts NULL */
const char *peer_get_name(const Peer *peer);

/* Goes on with the peer after a restart of this node. */
void peer_restore(Peer *peer, const VmqKeptSink *kept);

/* More of the journal is safe: sends messages and acknowledgements that waited for it. */
void peer_on_safe(Peer *peer);

/* ---- information from gossip ---- */

/* The address of its listener. Dials it at once if the address is new. */
void peer_set_address(Peer *peer, const char *address);

/*
 * The peer's filters. Ignored while a link has told them. In the first minutes after that link
 * broke, filters are only added.
 */
void peer_set_gossiped_filters(Peer *peer, const GPtrArray *filters);

/*
 * The peer's capabilities. They matter if it died before this node was started, and another one has
 * to go on with its sessions.
 */
void peer_set_gossiped_caps(Peer *peer, VmqBytes caps);

void peer_set_alive(Peer *peer, bool alive);

/*
 * To be called once per gossip interval. Gossip reports a node as soon as it hears from it, but it
 * reports the death only of one whose heartbeat has risen: not of a node that ends right after its
 * start. Such a peer counts as dead when gossip has heard nothing of it for some seconds.
 */
void peer_check_alive(Peer *peer);

/* To be called as often. A peer whose journal is full gets no sessions, and discards messages. */
void peer_check_full(Peer *peer);
bool peer_is_full(const Peer *peer);

/* ---- links that the peer dialled ---- */

/* Takes over a link whose handshake is done. */
void peer_accept_link(Peer *peer, Link *link);

/* Sends checksums of the retained messages here, so that the peer sends those that differ. */
void peer_send_retained_sums(Peer *peer);

/* Tells the peer whether clients here have subscribed to `filter`, after interest_update(). */
void peer_send_interest_change(Peer *peer, const char *filter);

/* Sends a GROUPS frame with a change, if the peer knows groups. */
void peer_send_group_change(Peer *peer, const GByteArray *frame);

/* The secret or its mode has changed: replaces the links that it does not allow any more. */
void peer_renew_links(Peer *peer);

/* ---- sessions that move (moves.h) ---- */

extern const MovesOps peer_moves_ops;

/* Whether sessions can move to the peer now. */
bool peer_takes_sessions(const Peer *peer);

/*
 * This node stops, and takes no sessions any more: tells the peer. Returns whether one may still come from
 * there; call this again then.
 */
bool peer_may_send_sessions(Peer *peer);

/*
 * The dialled link, if the peer can have a copy of this node's journal, and can tell how much it has:
 * there are links both ways, and they are encrypted. Else NULL.
 */
Link *peer_get_copy_link(const Peer *peer);

/* The same link, whether the peer can have copies or not. */
Link *peer_get_private_link(const Peer *peer);

/* ---- start and end ---- */

/* Whether the peer has stopped, and is not back. */
bool peer_has_said_goodbye(const Peer *peer);

/* Whether another process goes on with the sessions of the peer after its end (takeover). */
bool peer_returns(const Peer *peer);

typedef enum {
	PEER_ALIVE,
	PEER_ENDED,  /* its address has refused connections for a few seconds */
	PEER_SILENT, /* nothing was heard of it for `silence_ms` */
} PeerLife;

PeerLife peer_get_life(Peer *peer, int64_t silence_ms);

/*
 * How many nodes have answered this one since then, itself included, and not counting those that
 * have ended. While any is silent, processes that stand in for nodes count as silent, too. If it is
 * exactly half of them, the half with the first node by name counts as most.
 */
typedef enum { PEERS_FEW, PEERS_HALF, PEERS_MOST } PeersHeard;

PeersHeard peers_get_heard(const Cluster *cluster, int64_t since_ms);

/* The peer has answered something else than a Ping: that counts as a sign, too. */
void peer_note_answer(Peer *peer);

/* Asks all of them for a sign. It comes sooner than the next gossip. */
void peers_ask(const Cluster *cluster);

/*
 * While this node does not know the peer's interest, early.c passes all messages to it. That ends
 * with peer_leave_early(), when it is certain that the peer gets all later messages by its filters.
 * The function returns true if it has ended, or the peer cannot be reached.
 */
void peer_take_early(Peer *peer, VmqMsg *msg);
bool peer_leave_early(Peer *peer, bool must_leave);

/* The steps in which a node that was just started joins each peer, before it is ready. */
typedef enum {
	PEER_JOIN_DONE,     /* or the peer cannot be reached */
	PEER_JOIN_LINKS,    /* waits for a link each way, and for the peer's interest */
	PEER_JOIN_RETAINED, /* waits for the peer's retained messages, which are arriving */
} PeerJoinStep;

PeerJoinStep peer_get_join_step(const Peer *peer);

/* The peer is starting. So it is not dead, although it does not take part in the cluster yet. */
void peer_note_start(Peer *peer);

/* A process that stands in for the peer has a link to this node. */
bool peer_is_stand_in(const Peer *peer);

/* The peer has had no link for so long, and no messages are kept for it. */
bool peer_is_unused(const Peer *peer, int64_t idle_ms);

/*
 * This node stops: messages for shared groups that wait for a peer without a link go to others. To
 * be called for all peers before the first one is told.
 */
void peer_begin_stop(Peer *peer);

/*
 * This node stops. Whether the peer has acknowledged all messages, or cannot. `may_need`: there are messages
 * that may still go to the peer.
 */
bool peer_is_served(const Peer *peer, bool may_need);

/* Afterwards: says goodbye over the dialled link. Messages for a peer without a link are lost. */
void peer_say_goodbye(Peer *peer);

/* Whether nothing is kept for the peer, and no session can come from there any more. */
bool peer_needs_nothing(const Peer *peer);
