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
 * Other parts hear of its links and frames through observers.h.
 *
 * With a cluster map a peer is a journal: see directory.h.
 *
 * Owner:   the cluster, by key.         Threads: control.
 * Memory:  bounded by max_unsent_bytes, max_spool_messages, max_spool_bytes and max_filter_bytes.
 */
#pragma once

#include "relay/shared.h"

#include <vibemq/sink.h>

/* The journal has the peer under this name, followed by its key. */
#define PEER_SINK_PREFIX "cluster/node/"

Peer       *peer_find_or_add(Cluster *cluster, const char *key);
void        peer_free(Peer *peer); /* accepts NULL */
const char *peer_get_name(const Peer *peer); /* of its node, for operators */
const char *peer_get_key(const Peer *peer);  /* in cluster->peers, in marks and in moves */

/* Whether the peer is a journal of the cluster map; and what that says about it. */
bool peer_is_listed(const Peer *peer);
bool peer_is_draining(const Peer *peer);
bool peer_has_disk(const Peer *peer);

/* This process is a stand-in, and the peer has no map: they can have no links. */
bool peer_is_out_of_reach(const Peer *peer);

/* The peer whose clients connect to the node with this name; NULL: there is none. */
Peer *peer_find_node(const Cluster *cluster, const char *name);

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

/* Sends a GROUPS frame with a change to all peers that know groups. */
void peers_send_group_change(const Cluster *cluster, const GByteArray *frame);

/* Closes one of these links. `why` is for the log. */
void peer_close_accepted(Peer *peer, Link *link, const char *why);

/* The secret or its mode has changed: replaces the links that it does not allow any more. */
void peer_renew_links(Peer *peer);

/* ---- the link that this node dialled ---- */

/* Dials now instead of later, because there is a sign that the peer is alive. */
void peer_dial_now(Peer *peer);

/* The dialled link, if there are links both ways, and they are encrypted. Else NULL. */
Link *peer_get_private_link(const Peer *peer);

/* The dialled link if it is up, and the one that is read of those that the peer dialled. Or NULL. */
Link *peer_get_dialled(const Peer *peer);
Link *peer_get_accepted(const Peer *peer);

/* ---- start and end ---- */

/* Whether messages may still come from the peer. */
bool peer_publishes(const Peer *peer);

/* Whether the peer has stopped, and is not back. */
bool peer_has_said_goodbye(const Peer *peer);

/* Whether this process has stopped, and has left nothing behind. */
bool peer_node_has_left(const Cluster *cluster, const Node *node);

/* Whether the sessions of the peer are waited for after the end of its process. */
bool peer_returns(const Peer *peer);

/*
 * While this node does not know the peer's interest, early.c passes all messages to it. That ends
 * with peer_leave_early(), when it is certain that the peer gets all later messages by its filters.
 * The function returns true if it has ended, or the peer cannot be reached.
 */
void peer_take_early(Peer *peer, VmqMsg *msg);
bool peer_leave_early(Peer *peer, bool must_leave);

/* Whether it is a journal of the map that has never told this process its shared groups. */
bool peer_owes_groups(const Peer *peer);

/* The steps in which a node that was just started joins each peer, before it is ready. */
typedef enum {
	PEER_JOIN_DONE,     /* or the peer cannot be reached */
	PEER_JOIN_LINKS,    /* waits for a link each way, and for the peer's interest */
	PEER_JOIN_RETAINED, /* waits for the peer's retained messages, which are arriving */
} PeerJoinStep;

PeerJoinStep peer_get_join_step(const Peer *peer);

/* A process that stands in for the peer has a link to this node. */
bool peer_is_stand_in(const Peer *peer);

/* The peer has had no link for so long, and no messages are kept for it. */
bool peer_is_unused(const Peer *peer, int64_t idle_ms);

/*
 * This node stops: messages for shared groups that wait for a peer without a link go to others,
 * unless it is listed. To be called for all peers before the first one is told.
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

/* Whether the peer lacks messages from before the start of this process, and can take them soon. */
bool peer_takes_backlog(const Peer *peer);

/* Ends cluster->is_delivering, during which only such messages leave the spools. */
void peers_end_delivering(Cluster *cluster);

/* This journal drains: gives an heir some of the messages for peers that have no map and no link. */
void peers_forward(Cluster *cluster);

/*
 * This journal drains. Whether neither end has messages that the other has not acknowledged. A listed peer may
 * never be so quiet, so it is only *owed* acknowledgements for moves and groups, and marks for it do not count.
 */
bool peer_is_settled(Peer *peer);

/*
 * Whether the peer remains, and has all retained messages once it is settled. `may_send_all`: if not,
 * it is sent all of them, although it has not asked.
 */
bool peer_keeps_retained(Peer *peer, bool may_send_all);
