/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shared.h - the state that the parts of the plugin share
 *
 * Gossip finds the other nodes (gossip.h). Each of them is a Peer, which has the links to it and
 * relays messages (peer.h). Interest is the filters of this node's clients, of which the peers are
 * told (interest.h), as they are of the members of shared groups (groups.h).
 *
 * The parts in later folders are only names here. Peers reach them through observers.h.
 *
 * Two brokers speak this protocol. A *vibemqd node* runs this program and announces capabilities; a
 * *VibeMQ node* runs the program that the protocol comes from, and does not.
 *
 * Threads: control.
 */
#pragma once

#include "gossip/gossip.h"
#include "gossip/own_address.h"
#include "link/link.h"
#include "relay/common/observers.h"

#include <string.h>

#include <internal/slices.h>
#include <vibemq/journal.h>
#include <vibemq/plugin.h>

typedef struct Cluster    Cluster;
typedef struct Commands   Commands;
typedef struct Confirm    Confirm;
typedef struct ClosedFilters ClosedFilters;
typedef struct Drain      Drain;
typedef struct Early      Early;
typedef struct Missed     Missed;
typedef struct Entries    Entries;
typedef struct Groups     Groups;
typedef struct Handover   Handover;
typedef struct Interest   Interest;
typedef struct Member     Member;
typedef struct Moves      Moves;
typedef struct Protection Protection;
typedef struct Readiness  Readiness;
typedef struct Seeds      Seeds;
typedef struct StandIn    StandIn;
typedef struct Store      Store;
typedef struct Takeover   Takeover;
typedef struct Tombstones Tombstones;
typedef struct Udp        Udp;

/* The version with which the capabilities begin. A VibeMQ node sends none (PROTOCOL.md, 7.2). */
#define CLUSTER_CAPS "1"

/* With a journal: this node and the sessions of its clients survive a restart. */
#define CLUSTER_CAP_JOURNAL "journal"

/* With move_sessions: a session moves with its client. */
#define CLUSTER_CAP_MOVES "moves"

/* This node has a cluster map. The number ID is its journal, and DISK that of its writer. */
#define CLUSTER_CAP_MAP  "map"
#define CLUSTER_CAP_ID   "id"
#define CLUSTER_CAP_DISK "disk"

/* Numbers in a Hello: the journal that is dialled; the process whose agent dials, or answers. */
#define CLUSTER_CAP_TO    "to"
#define CLUSTER_CAP_AGENT "agent"

/* This process stands in for a dead node (stand_in.h). */
#define CLUSTER_CAP_STAND_IN "standin"

/* In gossip only: this node has stopped, and has left nothing behind (goodbye.h). */
#define CLUSTER_CAP_LEFT "left"

/* A key in gossip: "1" while the journal of the node is full. */
#define CLUSTER_KEY_FULL "x.full"

/* A key in gossip: the process of its agent. */
#define CLUSTER_KEY_AGENT "x.agent"

/* What a node without a map lacks: see check_has_map(). */
#define CLUSTER_MAP_OPTIONS "the options secret_file, secret_mode: enforce, copy and move_sessions"

/* The environment of a stand-in has the name of the dead node, which main.c reads, too. */
#define STAND_IN_FOR "VMQ_STAND_IN"

typedef enum {
	CLUSTER_RESTORING, /* the broker has no sessions yet */
	CLUSTER_RESTORED,  /* it has, and clients may come */
	CLUSTER_MOVING,    /* the moves that the journal had go on */
	CLUSTER_STARTED,   /* all replicas have what was restored; only now are peers talked to */
} ClusterStage;

typedef struct {
	VmqCounter frames_in, frames_out, retained_out, bounds_out, link_downs;
	VmqCounter datagrams_refused, datagrams_unverified;
	VmqCounter dropped_full, dropped_large, refused_topics, refused_strangers;
	VmqCounter dropped_without_member, too_many_filters, pending_links_cut;
	VmqCounter catch_up_timeouts, spool_narrowed;
	VmqCounter has_copy, copy_behind, copies, stand_ins; /* only with a map */
} ClusterCounters;

/* counters.c */
void cluster_register_counters(ClusterCounters *counters);
void cluster_register_map_counters(ClusterCounters *counters);

struct Cluster {
	VmqHost    *host;
	char       *node_id;
	char        key[LINK_MAX_NAME + 1]; /* of this process's journal: see directory.h */
	bool        has_map, has_disk;
	LinkConfig  link;
	size_t      max_unsent_bytes;   /* in memory, for one connected peer */
	unsigned    max_spool_messages; /* for one peer */
	size_t      max_spool_bytes;
	uint64_t    max_spool_disk_bytes; /* 0: spools stay in memory */
	size_t      max_filter_bytes; /* of all peers together */
	size_t      filter_bytes;     /* the memory in use for them */
	size_t      group_bytes;      /* and for their shared groups, which have the same limit */
	unsigned    stuck_timeout_ms;
	unsigned    catch_up_timeout_ms;
	int64_t     gossip_interval_ms;
	unsigned    join_timeout_ms;
	unsigned    claim_timeout_ms;
	int64_t     dead_grace_ms;   /* how long dead nodes are remembered */
	uint64_t    next_number;     /* of messages: higher than all to peers that were forgotten */
	uint64_t    first_number;    /* of sessions that move: higher than before a restart */
	bool        move_sessions;

	ClusterStage stage;
	bool         gossips; /* else datagrams are ignored */

	/* With a map. */
	uint64_t    journal;   /* of this process; 0: not known yet */
	GArray     *directory; /* of DirectoryEntry; NULL: none yet */
	uint64_t    directory_version, map_version; /* the second one is applied */
	Store      *store; /* NULL: the built-in one */
	const char *coordinator;
	uint64_t    vacating; /* a journal that is not a replica yet: see own_journal.h */
	bool        was_restored, is_released;   /* its journal: from before; see ClusterStage */
	bool        is_listed, is_draining;      /* what the directory says of it */
	bool        is_delivering, is_drained;   /* see drain.h */
	bool        is_fenced, lacks_copy;       /* see roll.h */
	int64_t     doubts_until_ms;             /* see note_standstill() in member.c */
	const char *awaited;                     /* likewise; NULL: acknowledgements flow */

	bool         stopping;
	bool         is_early; /* published messages are kept for peers that are not known yet */
	bool         is_ready; /* see readiness.h; never set when there are no seeds */
	Tombstones  *tombstones;
	Gossip      *gossip; /* NULL in a stand-in */
	Observers   *observers;
	Udp         *udp;
	Protection  *protection;
	Seeds       *seeds;
	Interest    *interest;
	Groups      *groups;
	GHashTable
		*bounds; /* the last VmqGroupBounds of each group that has any; groups.c owns it */
	Confirm     *confirm;
	ClosedFilters   *closed_filters;
	Readiness   *readiness;
	Early       *early;
	Missed      *missed; /* NULL: no messages are kept for groups that are not known yet */
	Takeover    *takeover; /* NULL: the plugin is not enabled */
	Moves       *moves;    /* NULL: likewise */
	Handover    *handover; /* NULL: this node does not stop */
	Commands    *commands; /* of operators */
	Entries         *entries;  /* of the registry */
	Member      *member;   /* NULL: there is no map, or this is a stand-in */
	StandIn     *stand_in; /* NULL: this process is a node of its own */
	Drain       *drain;    /* NULL: its journal stays */
	VmqAcceptor *acceptor;
	OwnAddress   gossip_address, peer_address;
	KnownNames      *names;         /* NULL: neither address is chosen */
	bool             was_dialled;   /* a peer has reached the chosen address */
	GHashTable  *peers;         /* key -> Peer */
	unsigned     n_unannounced; /* nodes accepted before gossip told of them, ever */
	GPtrArray   *pending_links; /* accepted links whose handshake is not finished */
	VmqTimer    *gossip_timer;
	VmqTimer    *goodbye_timer; /* runs at the end, until peers have all messages */
	VmqAddr          self;          /* a sink by which the journal remembers link.process */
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

	/* For a journal that drains: whether that of a remaining peer has all users and bans. */
	bool (*are_entries_kept)(Entries *entries);

	/* Peers call this when the readiness of this node may have changed. */
	void (*on_peer_changed)(Cluster *cluster);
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

static inline void
cluster_set_stage(Cluster *cluster, ClusterStage next)
{
	g_assert(next == cluster->stage + 1);
	cluster->stage = next;
}

/* The replicas have the first unit of this process, and so all that it has restored. */
static inline void
cluster_note_release(Cluster *cluster)
{
	if (cluster->is_released)
		return;
	cluster->is_released = true;
	cluster->on_peer_changed(cluster);
}

/* Before the first link. */
static inline void
cluster_add_capability(Cluster *cluster, const char *cap)
{
	g_autofree char *caps = g_strjoin(" ", cluster->link.caps, cap, NULL);

	cluster->link.caps = g_intern_string(caps);
}
