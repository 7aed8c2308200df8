/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer.h - another node: its links, its interest, and the messages for it
 *
 * Two nodes dial each other, so there are two links between them. Messages go over the link that
 * their sender dialled. In the other direction the receiver sends its filters, and checksums of its
 * retained messages.
 *
 * A peer consists of parts with private state, which profile.h lists. peer.c passes frames and events
 * to them, and has no state of its own. Later folders hear of these through observers.h.
 *
 * Owner:   the cluster, by key.         Threads: control.
 * Memory:  bounded by max_unsent_bytes, max_spool_messages, max_spool_bytes and max_filter_bytes.
 */
#pragma once

#include "relay/common/peer_names.h"
#include "relay/filters.h"
#include "relay/groups/credit.h"
#include "relay/groups/peer_groups.h"
#include "relay/incoming/inbox.h"
#include "relay/links/dialler.h"
#include "relay/peer_expiry.h"
#include "relay/retained/push.h"

Peer *peer_find_or_add(Cluster *cluster, const char *key);
void  peer_free(Peer *peer); /* accepts NULL */

/* The peer whose clients connect to the node with this name; NULL: there is none. */
Peer *peer_find_node(const Cluster *cluster, const char *name);

/* Goes on with the peer after a restart of this node. */
void peer_restore(Peer *peer, const VmqKeptSink *kept);

/* Messages that match its filters are kept for it from now on. */
void peer_open_sink(Peer *peer);

/* Takes over a link that the peer has dialled, and whose handshake is done. */
void peer_accept_link(Peer *peer, Link *link);

/* The secret or its mode has changed: replaces the links that it does not allow any more. */
void peer_renew_links(Peer *peer);

/* This node has applied another version of the map. */
void peer_tell_version(const Peer *peer);

/* ---- information from gossip ---- */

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
void peer_check_gossip(Peer *peer);

/* ---- start and end ---- */

/* Whether messages may still come from the peer. */
bool peer_publishes(const Peer *peer);

/* The steps in which a node that was just started joins each peer, before it is ready. */
typedef enum {
	PEER_JOIN_DONE,     /* or the peer cannot be reached */
	PEER_JOIN_LINKS,    /* waits for a link each way, and for the peer's interest */
	PEER_JOIN_RETAINED, /* waits for the peer's retained messages, which are arriving */
} PeerJoinStep;

PeerJoinStep peer_get_join_step(const Peer *peer);

/* The peer has had no link for so long, and no messages are kept for it. */
bool peer_is_unused(const Peer *peer, int64_t idle_ms);

/* ---- this journal drains (peer_drain.c) ---- */

/* Whether the peer lacks messages from before the start of this process, and can take them soon. */
bool peer_takes_backlog(const Peer *peer);

/* Ends cluster->is_delivering, during which only such messages leave the spools. */
void peers_end_delivering(Cluster *cluster);

/* Gives a successor some of the messages for peers that have no map and no link. */
void peers_forward(Cluster *cluster);
bool peer_take_forward(const Peer *sender, VmqBytes payload); /* the successor's PeerForwardFunc */

/*
 * Whether neither end has messages that the other has not acknowledged. A listed peer may
 * never be so quiet, so it is only *owed* acknowledgements for moves and groups, and marks for it do not count.
 */
bool peer_is_settled(Peer *peer);

/*
 * Whether the peer remains, and has all retained messages once it is settled. `may_send_all`: if not,
 * it is sent all of them, although it has not asked.
 */
bool peer_keeps_retained(Peer *peer, bool may_send_all);
