/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shared.h - the state that the parts of the plugin share
 *
 * Gossip finds the other nodes (gossip.h). Each of them is a Peer, which has the links to it and
 * relays messages (peer.h). Interest is the filters of this node's clients, of which the peers are
 * told (interest.h), as they are of the members of shared groups (groups.h).
 *
 * Two brokers speak this protocol. A *vibemqd node* runs this program and announces capabilities; a
 * *VibeMQ node* runs the program that the protocol comes from, and does not.
 *
 * Threads: control.
 */
#pragma once

#include "gossip.h"
#include "link.h"
#include "own_address.h"

#include <vibemq/journal.h>
#include <vibemq/plugin.h>

typedef struct Cluster    Cluster;
typedef struct Commands   Commands;
typedef struct Copies     Copies;
typedef struct DeadNodes  DeadNodes;
typedef struct Early      Early;
typedef struct Fetch      Fetch;
typedef struct Follower   Follower;
typedef struct Groups     Groups;
typedef struct Handover   Handover;
typedef struct Interest   Interest;
typedef struct Isolation  Isolation;
typedef struct Moves      Moves;
typedef struct Protection Protection;
typedef struct Readiness  Readiness;
typedef struct Seeds      Seeds;
typedef struct Serve      Serve;
typedef struct StandIn    StandIn;
typedef struct Takeover   Takeover;
typedef struct Udp        Udp;

/* The capabilities of this version (PROTOCOL.md, 7.2). */
#define CLUSTER_CAPS "1 bigframe props subs2 retsync pushed ack sums claims groups commands parts"

/* With a journal: this node and the sessions of its clients survive a restart. */
#define CLUSTER_CAP_JOURNAL "journal"

/* With move_sessions: a session moves with its client. */
#define CLUSTER_CAP_MOVES "moves"

/* This node can have copies of the journals of others. */
#define CLUSTER_CAP_COPIES "copies"

/* This process stands in for a dead node (stand_in.h). */
#define CLUSTER_CAP_STAND_IN "standin"

/* In gossip only: this node has stopped, and has left nothing behind (goodbye.h). */
#define CLUSTER_CAP_LEFT "left"

/* This node has acknowledged more than copies from its earlier processes have. */
#define CLUSTER_CAP_AHEAD "ahead"

/* A key in gossip: "1" while the journal of the node is full. */
#define CLUSTER_KEY_FULL "x.full"

/* Its environment has the name of that node, which main.c reads, too, and of the one that has started it. */
#define STAND_IN_FOR "VMQ_STAND_IN"
#define STAND_IN_AT  "VMQ_STAND_IN_AT"

typedef struct {
	VmqCounter frames_in, frames_out, retained_out, link_downs;
	VmqCounter datagrams_refused, datagrams_unverified;
	VmqCounter dropped_full, dropped_large, refused_topics, refused_strangers;
	VmqCounter dropped_without_member, too_many_filters, pending_links_cut;
} ClusterCounters;

void cluster_register_counters(ClusterCounters *counters); /* counters.c */

struct Cluster {
	VmqHost    *host;
	char       *node_id;
	LinkConfig  link;
	size_t      max_unsent_bytes;   /* in memory, for one connected peer */
	unsigned    max_spool_messages; /* for one peer */
	size_t      max_spool_bytes;
	size_t      max_filter_bytes; /* of all peers together */
	size_t      filter_bytes;     /* the memory in use for them */
	size_t      group_bytes;      /* and for their shared groups, which have the same limit */
	unsigned    stuck_timeout_ms;
	int64_t     gossip_interval_ms;
	unsigned    join_timeout_ms;
	unsigned    claim_timeout_ms;
	int64_t     dead_grace_ms;   /* how long dead nodes are remembered */
	uint64_t    next_number;     /* of messages: higher than all to peers that were forgotten */
	uint64_t    first_number;    /* of sessions that move: higher than before a restart */
	uint64_t    last_generation; /* the highest of the processes whose work the journal has */
	bool        is_started;      /* until then, nobody is talked to */
	bool        move_sessions;
	bool        takes_over;   /* other nodes go on with the sessions of dead ones */
	bool        has_namesake; /* another process has the name of this node, at: */
	NodeAddress namesake;

	bool began_alone; /* no other node answered at the start, so a process may stand in for this node */
	bool is_unknown; /* this node does not announce itself before gossip has reported the others */
	bool         is_held; /* nothing is acknowledged for now (follower.c) */
	bool         stopping;
	bool         is_early; /* published messages are kept for peers that are not known yet */
	bool         is_ready; /* see readiness.h; never set when there are no seeds */
	Gossip      *gossip;
	Udp         *udp;
	Protection  *protection;
	Seeds       *seeds;
	Interest    *interest;
	Groups      *groups;
	Readiness   *readiness;
	Early       *early;
	Takeover    *takeover; /* NULL: the plugin is not enabled */
	Moves       *moves;    /* NULL: likewise */
	Handover    *handover; /* NULL: this node does not stop */
	Follower    *follower; /* NULL: there are no copies of journals */
	Copies      *copies;
	Commands    *commands; /* of operators */
	Serve       *serve;
	Fetch       *fetch; /* NULL: this node is not looking for its journal */
	DeadNodes   *dead_nodes;
	Isolation   *isolation;
	StandIn     *stand_in; /* NULL: this process is a node of its own; else */
	const char  *starter;  /* the node that has started it for a dead one */
	VmqAcceptor *acceptor;
	OwnAddress   gossip_address, peer_address;
	GHashTable  *peers;         /* name -> Peer */
	unsigned     n_unannounced; /* nodes accepted before gossip told of them, ever */
	GPtrArray   *pending_links; /* accepted links whose handshake is not finished */
	VmqTimer    *gossip_timer;
	VmqTimer    *goodbye_timer; /* runs at the end, until peers have all messages */
	VmqAddr      self;          /* a sink by which the journal remembers link.process */
	VmqJournalWatch *journal_watch;
	int64_t          compare_ms;   /* when retained messages are compared with peers next */
	uint64_t         n_unverified; /* datagrams that have been added to the counter */
	ClusterCounters  counters;

	/*
	 * Until then messages of peers may wait for room in the journal. The marks of a move would
	 * wait behind them, so no session leaves.
	 */
	int64_t no_moves_until_ms;
	bool    is_full; /* gossip says so of this node */

	/* Peers call this when the readiness of this node may have changed. */
	void (*on_peer_changed)(Cluster *cluster);

	/* The node for which this process stands in is back. NULL: this is a node of its own. */
	void (*on_node_back)(Cluster *cluster);

	/* A link to a peer has sent what it had. */
	void (*on_peer_drained)(Cluster *cluster);
};

/*
 * The first number of this process, for messages or moves. Usually the present time is higher than all
 * numbers before the restart, unless the clock was set back. No process uses 2^40 numbers.
 */
static inline uint64_t
cluster_number_after(uint64_t former, uint64_t now)
{
	return now > former ? now : former + (UINT64_C(1) << 40);
}

/* Before the first link. */
static inline void
cluster_add_capability(Cluster *cluster, const char *cap)
{
	g_autofree char *caps = g_strjoin(" ", cluster->link.caps, cap, NULL);

	cluster->link.caps = g_intern_string(caps);
}
