/* SPDX-License-Identifier: Apache-2.0 */
/* peer_groups.h - the members of shared groups on a peer's node, and messages for them */
#pragma once

#include "relay/groups/bounds.h"

void peer_groups_init(Peer *peer);
void peer_groups_clear(Peer *peer);

/* The peer had members of this group when this node ended. Until it is heard, they are away. */
void peer_restore_group(Peer *peer, const char *name);

/* A GROUPS frame: the members of shared groups on the peer's node. */
void peer_take_groups(Peer *peer, const Frame *frame);

bool peer_has_groups(const Peer *peer);
bool peer_has_told_groups(const Peer *peer); /* all of them, once */
bool peer_owes_groups(const Peer *peer);     /* it has not, and is never given up */

/* For groups_new(). */
void peers_send_group_change(const Cluster *cluster, const GByteArray *frame);
bool peers_have_told_members(const Cluster *cluster);

/* For vmq_group_watch_bounds(), with the cluster as `data`. */
void peers_take_bounds(VmqGroupBounds *state, void *data);

/* The peer's sink was opened, or its link has come up or has broken. */
void peer_join_groups(Peer *peer);

/* No message for a group is sent to the peer any more, until it tells of its groups again. */
void peer_forget_groups(Peer *peer);

/* Tells the peer about all groups of this node. */
void peer_send_groups(Peer *peer);

/* The broker has chosen the peer for a message to the group of this grant. */
void peer_send_to_group(Peer *peer, const VmqMsg *msg, const VmqGrant *grant);

/* Publishes a message that the peer has sent for one member of a group, or returns it. */
VmqReason peer_publish_to_group(Peer *peer, VmqDraft *draft, uint64_t returns);

/*
 * The peer has probably ended. Messages with QoS 1 for shared groups go to other members, but stay
 * in the spool, too, as the peer may return.
 */
void peer_move_messages(Peer *peer);

/*
 * Drops the messages in the spool that have been sent, or all. Those for shared groups go to other
 * members.
 */
void peer_drop_messages(Peer *peer, bool only_sent);
