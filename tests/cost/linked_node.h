/* SPDX-License-Identifier: Apache-2.0 */
/*
 * linked_node.h - the cluster plugin of one node, with the links of links.h and the agent of members.h
 *
 * The caller starts the broker first, and plays the peers.
 *
 * Threads: worker 0.
 */
#pragma once

#include "cost/links.h"
#include "relay/peer.h"

extern Cluster cluster;

/* The node dials its peers, which do not answer yet. All nodes have the capabilities `caps`. */
void start_node(unsigned n_members, const char *caps);
void stop_node(void);

/* The steps of on_timer() in member.c that look at all members. */
void tick_node(void);

/* Gives the latest map of the agent to the peers. */
void apply_map(void);

Peer *get_peer(unsigned i);

/* Member i answers, and dials this node, too. */
void link_peer(unsigned i);
