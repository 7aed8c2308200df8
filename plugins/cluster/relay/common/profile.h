/* SPDX-License-Identifier: Apache-2.0 */
/*
 * profile.h - who a peer is, and the rules for its kind: all that its parts share (see peer.h)
 *
 * Threads: control, as in all parts.
 */
#pragma once

#include "relay/common/entry.h"
#include "relay/common/shared.h"

#include <vibemq/log.h>

typedef enum {
	PEER_VIBEMQ,    /* a VibeMQ node (shared.h), or nothing is known of it yet */
	PEER_ANNOUNCED, /* only gossip has said that it has a journal */
	PEER_VOLATILE,  /* a vibemqd node without a journal, or with nothing left in it */
	PEER_DURABLE,   /* one with a journal, known by its name */
	PEER_LISTED,    /* a journal of the cluster map (directory.h) */
} PeerKind;

typedef struct {
	PeerKind kind;
	bool is_extended; /* it reads trailers, acknowledges, and tells its filters over links */
	bool survives;    /* its sessions outlive its process */
	bool is_awaited;  /* it is never given up, however long it is away */
	bool follows_map; /* not gossip: for its address, its health, and who speaks for it */
	unsigned max_backoff_ms; /* between two dials */
} PeerRules;

/* According to gossip, or to the map. */
typedef enum { PEER_UNHEARD, PEER_ALIVE, PEER_DEAD } PeerLife;

/* Whether the peer has been told that this node stops, and whether it needed anything then. */
typedef enum { FAREWELL_NONE, FAREWELL_OWING, FAREWELL_QUITS } Farewell;

struct Peer {
	Cluster         *cluster;
	char            *name;       /* of its node, for operators */
	char            *key;        /* in cluster->peers, in marks and in moves */
	const char      *former_key; /* see peer_give_key(); its sink still has that. Or NULL */
	const PeerRules *rules;
	DirectoryEntry   entry; /* journal 0: it is not listed; disk 0: no map was applied yet */
	PeerLife         life;
	Farewell         farewell;
	bool             said_goodbye; /* over its last link */
	bool             is_restored;  /* the journal had its sink when this node was started */
	int64_t          last_link_ms; /* when a link was last there */
	uint64_t left_generation; /* of its last process that left nothing behind (peer_expiry.h) */

	/* Each part calls only those before it. */
	struct Accepted   *accepted;
	struct Dialler    *dialler;
	struct Outbox     *outbox;
	struct Push       *push;
	struct Filters    *filters;
	GQueue             bounds; /* that wait for the spool: see bounds.c */
	struct Credits    *credits;
	struct PeerGroups *groups;
	struct Portions   *portions;
	struct Inbox      *inbox;

	/* Observers allocate these. The peer frees them after its last event. */
	struct PeerClaims *claims;
	struct PeerMoves  *moves;
};

typedef void (*PeerFunc)(Peer *peer);

/* Declares `peer`. The body must not add or remove peers. */
#define FOR_EACH_PEER(peer, cluster)                                              \
	for (GHashTableIter iter_,                                                \
	     *once_ = (g_hash_table_iter_init(&iter_, (cluster)->peers), &iter_); \
	     once_ != NULL; once_ = NULL)                                         \
		for (Peer * (peer); ((peer) = peers_next(&iter_)) != NULL;)

Peer *peers_next(GHashTableIter *iter);

/* Chooses its rules. With entry.journal it is PEER_LISTED, whatever else is said of it. */
void peer_set_kind(Peer *peer, bool is_vibemqd, bool has_journal);

const char *peer_get_name(const Peer *peer);
bool        peer_is_listed(const Peer *peer);
bool        peer_has_disk(const Peer *peer);
bool        peer_can_inherit(const Peer *peer); /* it is listed, and does not drain */

/* This process is a stand-in, and the peer has no map: they can have no links. */
bool peer_is_out_of_reach(const Peer *peer);

/* Whether the sessions of the peer are waited for after the end of its process. */
bool peer_returns(const Peer *peer);

/* Whether the other end of a link is the process that writes the peer's journal. */
bool peer_is_writer(const Peer *peer, const Link *link);

/* The level at which the loss of the peer is logged: a warning, unless it said goodbye. */
VmqLogLevel peer_loss_level(const Peer *peer);

void peer_tell(Peer *peer, PeerEvent event); /* its observers */
void peer_note_change(const Peer *peer);     /* the readiness of this node may have changed */
