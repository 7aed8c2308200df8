/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_names.h - a peer without a cluster map knows nodes by their names, and this node by the keys of their journals
 *
 * Both stand in the origin of a message and in what nodes say about moves. They are translated at the link, so
 * that the spool and the journal have only keys.
 */
#pragma once

#include "relay/common/profile.h"

/* The key for a name that the peer has sent. These functions change nothing if the peer knows keys. */
const char *peer_to_key(const Peer *peer, const char *name);

/* If they replace the payload, they return the message that has the new one; else NULL. */
VmqMsg *peer_translate_sent(const Peer *peer, FramePublish *publish);
VmqMsg *peer_translate_received(const Peer *peer, VmqBytes topic, VmqBytes *payload);

/* A restored peer that was known by its name is this journal. It keeps its messages and their numbers. */
void  peer_give_key(Peer *peer, uint64_t journal);
Peer *peer_find_former(const Cluster *cluster, const char *key); /* by that name; NULL: none */
