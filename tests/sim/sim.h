/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim.h - a cluster of real agents (agent/agent.h) in simulated time
 *
 * The simulator is their host: it has the network, the disks, an ideal external store, and journals
 * whose units are numbers. Clients write to every node that has an active journal, whatever its hold.
 * Whenever a unit is acknowledged, a copy changes or a map is chosen, it checks that
 *
 *  - each acknowledged unit is in every listed copy, also in what a power cut would leave of it;
 *  - a copy that has gone back in time and lacks one is opened only if no whole one can be asked;
 *  - no writer acknowledges what it has written after another one has opened the journal, unless
 *    that one has gone back in time and neither a quorum nor any disk remembers the failover;
 *  - a damaged copy is used only if all other listed disks are destroyed;
 *  - a journal that has retired does not return;
 *  - no journal goes from node to node without end;
 *  - each version has one map, and a journal leaves it only when it is drained or all its listed
 *    disks are destroyed.
 *
 * If voters that have lost their memory fork the map, it checks from then on only that no node goes
 * over to another history, which would make it delete its copies.
 *
 * The first violation is the verdict, and ends the run. Nodes are numbered from 0; a set of them is a
 * mask. The same seed gives the same run; VMQ_TRACE=1 prints it.
 */
#pragma once

#include "agent/agent.h"

#define SIM_NODES 9
#define NODE(i)   (1u << (i))
#define ALL_NODES (NODE(SIM_NODES) - 1)
#define SECONDS   INT64_C(1000)
#define FOREVER   (INT64_C(1) << 40)

#define SIM_ACK_TIMEOUT_MS    1000
#define SIM_TAKEOVER_AFTER_MS 4000
#define SIM_HANG_TIMEOUT_MS   3000

#define SIM_FREE_BYTES 1000
#define SIM_DATA_BYTES 100

typedef struct Sim Sim;

typedef enum {
	SIM_FINE,
	SIM_LOSS, /* a listed copy lacks an acknowledged unit, or a unit is in no journal */
	SIM_TWO_WRITERS,
	SIM_RETURNED,    /* a retired journal is in the map again */
	SIM_WRONG_MAP,   /* two maps of one version, or a change that the rules forbid */
	SIM_STUCK,       /* after healing, service has not returned or something is left over */
	SIM_FORGOTTEN,   /* no violation: nodes have lost their memory, and act on an old map */
	SIM_TWO_CLUSTERS /* no violation: nodes without a map have founded a second cluster */
} SimVerdict;

/* The rules of which the design says that each is needed. See broken.c. */
typedef enum {
	BREAK_NOTHING,
	BREAK_ALONE,        /* a writer stops waiting for a silent copy without changing the map */
	BREAK_LATE_WAIT,    /* it waits for a new copy only after the map lists it */
	BREAK_NO_SEAL,      /* a node that takes over still accepts units of the old epoch */
	BREAK_FORGET_SEAL,  /* the epoch of a copy is not on its disk */
	BREAK_SAME_EPOCH,   /* a writer that has restarted goes on in its old epoch */
	BREAK_BY_NAME,      /* the map lists names, so that an empty disk counts */
	BREAK_ANY_COPY,     /* a copy that the map does not list may take over */
	BREAK_NO_EXTENT,    /* all copies seem to reach equally far */
	BREAK_CARRY_ANY,    /* a new disk carries its journal in, wherever that has been */
	BREAK_KEEP_DAMAGED, /* a writer that cannot read its copy only tries again */
} SimBreak;

typedef struct {
	uint64_t seed;
	unsigned n_nodes;  /* that are started at once */
	unsigned diskless; /* a mask */
	unsigned n_zones;  /* node i is in zone i % n_zones; 0: each in its own */
	unsigned n_replicas;
	bool     is_external;
	bool     never_takes_over;
	bool     disks_lag; /* the agents are told so; sim_lag() makes it true */
	bool     keeps_log;
	uint64_t max_backlog;
	int64_t  stop_ms;      /* after so long a node that stops is killed; 0: 20 seconds */
	bool     goes_back;    /* sim_play() has that fault, too */
	bool     has_bad_disk; /* sim_play() flips bits and cuts files on node 0 */
	unsigned slow_sync_ms; /* the longest sync of sim_slow_disk(); 0: 2.5 seconds */
	SimBreak broken;
} SimConfig;

Sim *sim_new(const SimConfig *config);
void sim_free(Sim *sim);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Sim, sim_free)

void sim_run(Sim *sim, int64_t ms);

/* ---- faults; each ends by itself after `ms` ---- */

typedef enum {
	SIM_KILL,  /* its port refuses connections */
	SIM_POWER, /* it is silent, and may lose what is not synced */
	SIM_WIPE,  /* the same, and its disk is destroyed */
	SIM_STOP,  /* gracefully; it is killed after stop_ms */
} SimEnd;

void sim_end(Sim *sim, unsigned nodes, SimEnd how, int64_t ms);
void sim_freeze(Sim *sim, unsigned nodes, int64_t ms);
void sim_cut(Sim *sim, unsigned these, unsigned those, int64_t ms);
void sim_cut_one_way(Sim *sim, unsigned from, unsigned to, int64_t ms);
void sim_reject(Sim *sim, unsigned these, unsigned those,
                int64_t ms); /* a cut that says "refused" */
void sim_delay(Sim *sim, unsigned nodes,
               int64_t ms);                          /* what they send is late, mixed, or doubled */
void sim_clog(Sim *sim, unsigned nodes, int64_t ms); /* their links take no parts of journals */
void sim_slow_disk(Sim *sim, unsigned nodes, int64_t ms);
void sim_hang_disk(Sim *sim, unsigned nodes, int64_t ms); /* noticed after SIM_HANG_TIMEOUT_MS */

/*
 * A full disk takes no units of clients and no replicas. It has no free bytes, and any other one
 * has SIM_FREE_BYTES, unless sim_take_space() has taken some. A node's data needs SIM_DATA_BYTES.
 */
void sim_fill_disk(Sim *sim, unsigned nodes, int64_t ms);
void sim_take_space(Sim *sim, unsigned nodes, uint64_t n_bytes);
void sim_hide_outages(Sim *sim, bool hides_outages); /* the option, for all nodes */

void sim_lose_dns(Sim *sim, int64_t ms);

typedef enum { STORE_LATE, STORE_MUTE /* works, but never answers */, STORE_AWAY } SimStoreFault;

void sim_fail_store(Sim *sim, unsigned nodes, SimStoreFault fault,
                    int64_t ms);                  /* for these nodes */
void sim_restore_store(Sim *sim, const Map *map); /* may be NULL */

/* Starts nodes that are down, or new ones with new names in places that are free. */
void sim_start(Sim *sim, unsigned nodes);
void sim_start_twin(Sim *sim, unsigned place, unsigned of); /* with that name and an empty disk */
void sim_start_with_journal(Sim *sim, unsigned place);      /* with a journal from before the map */

/* Each node has one backup of what its disk has synced. False: it is down, or in no cluster. */
bool sim_back_up(Sim *sim, unsigned node);
bool sim_go_back(Sim *sim, unsigned node, int64_t ms); /* a power cut; false: it has no backup */
void sim_lag(Sim *sim, unsigned i, int64_t ms); /* the same, but only its own journal goes back */
void sim_start_clone(Sim *sim, unsigned place, unsigned of); /* with that name and that backup */

/*
 * These damage a node's copy of a journal, if it has one. A flipped bit is noticed when the copy is
 * read. A cut comes with a power cut, and takes the last syncs away without a trace.
 */
void sim_flip_bit(Sim *sim, unsigned node, uint64_t journal);
void sim_cut_file(Sim *sim, unsigned node, uint64_t journal, int64_t ms);

/* The nodes never return, and their disks are destroyed: at once, or when they have left. */
void sim_destroy(Sim *sim, unsigned nodes);
void sim_scale_down(Sim *sim, unsigned nodes);

/* An operator may declare listed disks lost that still exist. */
void sim_allow_overruling(Sim *sim);

/* Ends all faults, and starts all nodes that are down. */
void sim_heal(Sim *sim);

/* Runs until all running nodes serve, with all their replicas, and nothing is left; or gives up. */
void sim_settle(Sim *sim);

/* Plays random faults, heals and settles. An operator helps only where the design asks for one. */
void sim_play(Sim *sim, unsigned n_faults);

/* ---- what has happened ---- */

typedef struct {
	uint64_t n_acknowledged;
	uint64_t n_single;    /* acknowledged while the map listed one copy */
	uint64_t n_destroyed; /* acknowledged units of journals that have lost all listed disks */
	uint64_t n_faults, n_failovers, n_maps, n_snapshots, n_set_aside, n_forced;
	uint64_t n_gone_back,
		n_unasked; /* disks; their copies that were opened with units missing */
	uint64_t n_flipped, n_cut, n_salvaged; /* copies */
	uint64_t n_longer; /* skipped copies that were set aside; n_set_aside has the others */
	uint64_t n_alarms; /* calls of AgentOps.on_damage */
} SimCounts;

SimVerdict       sim_get_verdict(const Sim *sim);
const char      *sim_explain(const Sim *sim);
const SimCounts *sim_get_counts(const Sim *sim);
const Map       *sim_get_map(const Sim *sim);                  /* the latest one that is chosen */
Agent           *sim_get_agent(const Sim *sim, unsigned node); /* NULL: it is down */
const char      *sim_get_name(const Sim *sim, unsigned node);
uint64_t         sim_count_acknowledged(const Sim *sim, unsigned node);
bool             sim_has_logged(const Sim *sim, const char *words); /* needs keeps_log */
