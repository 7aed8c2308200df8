/* SPDX-License-Identifier: Apache-2.0 */
/*
 * simulation.h - a cluster of gossiping nodes in one thread, with simulated time
 *
 * Datagrams take a random time, may get lost, and do not cross a partition. All randomness comes
 * from the seed, so the same simulation runs the same way again.
 */
#pragma once

#include "gossip/gossip.h"

#define SIM_INTERVAL_MS 1000

typedef struct Simulation Simulation;

/* `n` nodes that are not running. Node 0 is the seed of all. */
Simulation *sim_new(unsigned n, guint32 seed);
void        sim_free(Simulation *sim);

void sim_start(Simulation *sim, unsigned i); /* with a new generation, and without memory */
void sim_start_all(Simulation *sim);         /* spread over an interval */
void sim_kill(Simulation *sim, unsigned i);
void sim_leave(Simulation *sim, unsigned i); /* in an orderly way */
bool sim_is_running(const Simulation *sim, unsigned i);

/* The `subscriptions` of node i, also after it is started again. */
void sim_set_filters(Simulation *sim, unsigned i, const char *filters);

/* The cluster of node i from its next start on: a literal. */
void sim_set_cluster(Simulation *sim, unsigned i, const char *cluster);

/* Node i has this name from its next start on: a literal. */
void sim_set_name(Simulation *sim, unsigned i, const char *name);

/* Nodes that are started from now on have lower generations. */
void sim_set_clocks_back(Simulation *sim, int64_t ms);

void sim_set_loss(Simulation *sim, unsigned percent);

/* Separates the nodes below `first` from the others; 0 joins them again. */
void sim_partition(Simulation *sim, unsigned first);

/*
 * Somebody has the address of node i, which does not run any more, and passes on what arrives there
 * to the other nodes. The datagrams are encrypted, so it cannot change them.
 */
void sim_relay(Simulation *sim, unsigned i);

/* Node i receives a forged datagram at once. From then on nodes may report conflicts and errors. */
void sim_inject(Simulation *sim, unsigned i, VmqBytes datagram, const NodeAddress *from);

/* The last datagram of a type that was sent to an address outside 10.0.0.0/8, where no node is. */
VmqBytes sim_get_overheard(const Simulation *sim, GossipType type);

void     sim_run(Simulation *sim, int64_t ms);
int64_t  sim_now_ms(const Simulation *sim);
guint32  sim_random(Simulation *sim, guint32 below);
Gossip  *sim_gossip(Simulation *sim, unsigned i);
uint64_t sim_sent(const Simulation *sim);

/* How often a node took another for dead that was running and could be reached. */
unsigned sim_get_false_deaths(const Simulation *sim);

/*
 * Whether each running node takes exactly the others that it can reach for alive, and has their
 * filters.
 */
bool sim_agrees(Simulation *sim);

/* Runs until sim_agrees(). Returns how long that took, or -1 if longer than `most_ms`. */
int64_t sim_settle(Simulation *sim, int64_t most_ms);
