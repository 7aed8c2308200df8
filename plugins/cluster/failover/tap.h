/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tap.h - passes a journal's new data to the agent for replication, and translates positions
 *
 * Positions are byte counts, of two kinds. The broker counts from the start of its process. The
 * agent (agent.h) counts from when this node became the journal's writer. During a failover, that
 * can span several broker processes (stand_ins.h).
 *
 * Owner: whoever writes the journal. Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"

#include <vibemq/journal.h>

/* The owner sets `agent` and `journal`, and zeroes the rest. */
typedef struct {
	Agent   *agent;
	uint64_t journal;
	uint64_t given; /* the bytes passed to the agent so far, which is the agent's position */
	GQueue   ends;  /* where each unreleased tap_append() ends, in both kinds of position */

	/* How far the journal has been appended, and released. Both are broker positions. */
	uint64_t end, released;

	/*
	 * The caller may set `extent` before each tap_append(), to where the journal ends with the
	 * new units. tap_release() copies that value to `released_extent` when it releases them.
	 */
	VmqJournalExtent extent, released_extent;
} Tap;

/* Forgets the broker's positions. Call it when the broker's process has ended. */
void tap_clear(Tap *tap);

/* Passes units to the agent, in frame-sized parts. `end` is the broker's position after them. */
void tap_append(Tap *tap, VmqBytes units, uint64_t end);

/* Call this for AgentOps.release, with the agent's `position`. It updates `released`. */
void tap_release(Tap *tap, uint64_t position);

/* Returns the slowest replica's broker position, for vmq_journal_follow_slowest(). */
uint64_t tap_get_pace(const Tap *tap);
