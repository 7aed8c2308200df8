/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outcome.h - collects the outcomes of a worker, and calls the hooks of <vibemq/outcome.h> before their unit ends
 *
 * A hook may publish, so it cannot run while a queue changes. It runs in the phase TURN_SETTLE instead.
 *
 * Threads: any worker.
 */
#pragma once

#include <stdatomic.h>
#include <vibemq/outcome.h>

/* NULL: no plugin watches any topic. */
extern char **_Atomic outcome_filters;

static inline bool
outcomes_are_on(void)
{
	return G_UNLIKELY(atomic_load_explicit(&outcome_filters, memory_order_relaxed) != NULL);
}

bool outcomes_want(const VmqMsg *msg);
bool outcomes_are_settling(void); /* a hook is running */

/* How many wait for the end of this turn. */
unsigned outcomes_count_pending(void);

/* These copy their argument. An outcome is left out if nobody watches its message. */
void outcomes_add(const VmqOutcome *outcome);
void outcomes_add_end(const VmqSessionEnd *end);
void outcomes_add_load(const VmqSessionLoad *load);

/*
 * A message from another worker can arrive after its session has ended. `ending` is what such a message gets, without
 * `msg`, or NULL if the session has moved. Only the latest sessions are remembered.
 */
void outcomes_note_gone(VmqAddr session, const VmqOutcome *ending);
void outcomes_add_late(VmqAddr session, VmqMsg *msg);

/* Fills in what is remembered of that session. Returns false if it has moved. */
bool outcomes_find_gone(VmqAddr session, VmqOutcome *outcome);

void outcomes_stop_worker(void);
void outcomes_reset(void); /* after the workers have ended */
