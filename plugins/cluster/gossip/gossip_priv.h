/* SPDX-License-Identifier: Apache-2.0 */
/* gossip_priv.h - shared by gossip.c, which receives, and gossip_send.c, which sends */
#pragma once

#include "gossip/challenge.h"
#include "gossip/gossip.h"

struct Gossip {
	GossipConfig config;
	GossipEvents events;
	void        *data;
	State       *state;
	GRand       *rand;
	GArray      *seeds; /* of NodeAddress */
	Challenges   challenges;
	int64_t      now_ms;         /* of the call in progress */
	NodeAddress  sender;         /* the same; see gossip_receive() */
	size_t       send_limit;     /* bytes that the call in progress may still send */
	unsigned     n_contacted;    /* new nodes, since the last tick */
	uint64_t     n_unverified;   /* see gossip_get_unverified() */
	unsigned     n_renewals;     /* of our generation; see try_renew() */
	int64_t      renewed_ms;     /* when n_renewals changed last */
	uint64_t     max_generation; /* a higher one of ours was made up */
	bool         knows_all;      /* see gossip_knows_all() */
	int64_t      dead_grace_ms;  /* as configured, or less while too many nodes are dead */
};

/* Whether digests and deltas include this node (PROTOCOL.md, 4.3). `gossip` is a Gossip. */
bool gossip_includes(const Node *node, void *gossip);

/*
 * The node that advertises this address, or NULL. Of several it is the one that gossip_newest()
 * prefers.
 */
Node *gossip_node_at(const Gossip *gossip, const NodeAddress *address);

/* The advertised address, or if that is not usable, the source of its last datagram. */
const NodeAddress *gossip_address_of(const Node *node);

/* Does nothing if the datagram is larger than the call in progress may still send. */
void gossip_send(Gossip *gossip, const GByteArray *datagram, const NodeAddress *to);

/* Answers a Syn, whose sender is verified or not. */
void gossip_send_synack(Gossip *gossip, const GossipMsg *syn, const NodeAddress *to,
                        bool is_verified);

/* Answers a SynAck. */
void gossip_send_ack(Gossip *gossip, const GossipMsg *synack, const NodeAddress *to);

/* Starts handshakes with some random nodes (PROTOCOL.md, 3.3), or with one that was just added. */
void gossip_start_handshakes(Gossip *gossip);
void gossip_contact_new(Gossip *gossip, const Node *node);
