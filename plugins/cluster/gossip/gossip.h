/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gossip.h - finds the other nodes, and exchanges keys with them
 *
 * Once per interval it starts handshakes (Syn, SynAck, Ack) with a few nodes, in which each side
 * gets the keys that it lacks. A node whose heartbeat does not rise any more is dead. See
 * PROTOCOL.md, 3 and 4.
 *
 * The source address of a datagram can be forged, so only nodes that have shown that they receive
 * our datagrams can change anything here; we call them verified. Others are answered, with at most
 * ten times the size of what they sent (PROTOCOL.md, 5).
 *
 * Pure:    no socket, no clock, no globals; randomness comes from the seed. Time is in milliseconds
 *          of any clock that only goes forward, and never 0.
 * Threads: those of the owner. Events come from inside calls; they may call gossip_set(), and
 *          functions that take a const Gossip.
 */
#pragma once

#include "gossip/state.h"

typedef struct Gossip Gossip;

/*
 * A node with this word in its key x.caps is still looking for its journal (PROTOCOL.md, 7.10). Another
 * one with its name is used until it has started.
 */
#define GOSSIP_RESTORING "restoring"

typedef struct {
	NodeId        self;       /* the name is copied */
	const char   *cluster_id; /* copied */
	FailureConfig failure;
	int64_t       dead_grace_ms;      /* after this time a dead node is removed */
	int64_t       tombstone_grace_ms; /* after this time a deleted key is forgotten */
	size_t        delta_budget;       /* bytes of delta in a datagram; one key may need more */
	guint32       seed;               /* for choices that others may guess */
	uint8_t       secret[16];         /* for numbers that others must not guess */
} GossipConfig;

typedef struct {
	void (*send)(VmqBytes datagram, const NodeAddress *to, void *data);
	void (*on_key)(const Node *node, const char *key, VmqBytes value, void *data);
	void (*on_live)(const Node *node, void *data);
	/* Of several nodes with its name, the application should use this one from now on. */
	void (*on_newest)(const Node *node, void *data);
	void (*on_dead)(const Node *node, void *data);
	void (*on_removed)(const Node *node, void *data);          /* it is freed after this */
	void (*on_name_conflict)(const NodeId *other, void *data); /* another node has our name */
	/*
	 * Others know this node with a higher generation than its own, so it continues with
	 * another.
	 */
	void (*on_new_generation)(uint64_t former, uint64_t generation, void *data);
	void (*on_refused)(const NodeAddress *from, const char *why, void *data);
	/*
	 * A Syn or SynAck of our cluster has come, and is answered next. This event may call
	 * gossip_set_address(), and may be NULL.
	 */
	void (*on_heard)(const NodeAddress *from, bool is_verified, void *data);
} GossipEvents;

Gossip *gossip_new(const GossipConfig *config, const GossipEvents *events, void *data);
void    gossip_free(Gossip *gossip); /* accepts NULL */

/*
 * Sets a key of this node. Before the first tick `peer_addr` must be set, and then `subscriptions`
 * (PROTOCOL.md, 3.14).
 */
void gossip_set(Gossip *gossip, const char *key, const char *value, int64_t now_ms);

/* This node has another address now. It gets a new generation, too. */
void gossip_set_address(Gossip *gossip, const NodeAddress *address);

/* Replaces the seeds. This node's own address may be one of them. */
void gossip_set_seeds(Gossip *gossip, const NodeAddress *seeds, unsigned n);

/* To be called once per interval, and at the start. */
void gossip_tick(Gossip *gossip, int64_t now_ms);

/*
 * `from` is the source of the datagram, where the answer goes. `sender` is the address of the node
 * that made it: in an envelope that cannot be forged, otherwise it is `from`.
 */
void gossip_receive(Gossip *gossip, VmqBytes datagram, const NodeAddress *from,
                    const NodeAddress *sender, int64_t now_ms);

/*
 * A link to this node broke. It may have been restarted, so the next handshake begins with our
 * keys. The generation of a VibeMQ node is always 0, so its keys are needed again, too.
 */
void gossip_reintroduce(Gossip *gossip, const char *name);

/* Tells all nodes that are present the keys of this one, which has no subscriptions any more. To be called last. */
void gossip_leave(Gossip *gossip, int64_t now_ms);

/*
 * Of the other nodes with this name, the one that the application should use: one that is alive,
 * and of several such the one with the highest generation. NULL if there is none.
 */
const Node *gossip_newest(const Gossip *gossip, const char *name);

/*
 * Whether a later process of this node is known, alive or dead. `only_started`: one that is still
 * looking for its journal does not count.
 */
bool gossip_has_later(const Gossip *gossip, const Node *node, bool only_started);

/* Whether a node with this name is alive, or has given a sign of life in the last seconds. */
bool gossip_is_present(const Gossip *gossip, const char *name);

/* When a node with this name last gave a sign of life; 0: never. */
int64_t gossip_get_last_sign(const Gossip *gossip, const char *name);

/*
 * Whether some node has named all live nodes that it knows; the first SynAck may have no room for
 * them.
 */
bool gossip_knows_all(const Gossip *gossip);

/* How many datagrams were ignored because their senders were not verified. */
uint64_t gossip_get_unverified(const Gossip *gossip);

const State *gossip_state(const Gossip *gossip);
