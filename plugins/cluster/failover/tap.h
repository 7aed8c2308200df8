/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tap.h - passes a journal's new data to the agent for replication, and translates positions
 *
 * A position is *released* when all listed replicas have the journal up to there (store/map.h).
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
	uint64_t given; /* This is the agent's position: the bytes passed to it so far. */
	GQueue   ends;  /* the agent's and the broker's end position of each unreleased append */

	/* In the broker's positions: the `end` of the last append, and how much is `released`. */
	uint64_t end, released;

	/*
	 * The caller may set `extent` to how far the journal reaches after the next tap_append().
	 * `released_extent` is the `extent` of the last append that has been released.
	 */
	VmqJournalExtent extent, released_extent;
} Tap;

/* Forgets the broker's positions. Call it when the broker's process has ended. */
void tap_clear(Tap *tap);

/* Passes units to the agent, in frame-sized parts. `end` is the broker's position after them. */
void tap_append(Tap *tap, VmqBytes units, uint64_t end);

/* Advances `released`, given the agent's `position` up to which the journal is released. */
void tap_release(Tap *tap, uint64_t position);

/*
 * Returns the broker's position that the slowest replica has reached. While the broker writes a
 * snapshot, it pauses if it is far ahead of this position.
 */
uint64_t tap_get_pace(const Tap *tap);
