/* SPDX-License-Identifier: Apache-2.0 */
/* steps.h - what the scenarios in the simulator share */
#pragma once

#include "sim.h"
#include "unit.h"

#define THREE (NODE(0) | NODE(1) | NODE(2))

#define RUN(sim, ms)                                                                     \
	do {                                                                             \
		sim_run(sim, ms);                                                        \
		ck_assert_msg(sim_get_verdict(sim) == SIM_FINE, "%s", sim_explain(sim)); \
	} while (0)

/* All nodes that run serve, nothing is left over, and no journal has lost all its copies. */
#define SETTLE(sim)                                                     \
	do {                                                            \
		sim_settle(sim);                                        \
		RUN(sim, 0);                                            \
		ck_assert_uint_eq(sim_get_counts(sim)->n_destroyed, 0); \
	} while (0)

static inline Sim *
start(SimConfig config)
{
	config.seed += unit_seed();
	config.keeps_log = true;
	config.n_replicas = MAX(config.n_replicas, 1);

	Sim *sim = sim_new(&config);

	SETTLE(sim);
	return sim;
}

static inline AgentHold
get_hold(const Sim *sim, unsigned node)
{
	return agent_get_hold(sim_get_agent(sim, node));
}

/* Runs for four seconds, and returns the nodes that have acknowledged something. */
static inline unsigned
find_serving(Sim *sim)
{
	uint64_t before[SIM_NODES];
	unsigned nodes = 0;

	for (unsigned i = 0; i < SIM_NODES; i++)
		before[i] = sim_count_acknowledged(sim, i);
	RUN(sim, 4 * SECONDS);
	for (unsigned i = 0; i < SIM_NODES; i++)
		nodes |= sim_count_acknowledged(sim, i) > before[i] ? NODE(i) : 0;
	return nodes;
}

static inline unsigned
count_voters(const Sim *sim)
{
	unsigned n = 0;

	for (unsigned i = 0; i < sim_get_map(sim)->n_members; i++)
		n += sim_get_map(sim)->members[i].votes;
	return n;
}
