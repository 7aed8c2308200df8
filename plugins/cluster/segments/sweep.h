/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h - garbage collection: deletes this node's copies of segments that nobody uses
 *
 * A *segment* is an immutable file that holds a part of a long message queue. It is in use while
 * the journal (store/map.h) of any node names it. Sessions move between nodes, so asking each node
 * once could miss a name. A *sweep* therefore has two rounds. It first tells the writer of each
 * journal to watch the candidates. When all have confirmed, it asks which of them they have not
 * used since. docs/internals/backlogs.md explains why that is safe.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "segments/repair.h"

typedef enum { SWEEP_IDLE, SWEEP_WATCHING, SWEEP_REPORTING } SweepState;

typedef struct {
	Locations   *locations;
	const Names *findings; /* The candidates are the names with FOUND_UNUSED here (repair.h). */
	SweepState   state;

	/* These are the request IDs of this round and of the first round. */
	uint64_t id, watch_id;

	/* The sweep began with this version of the cluster map, and aborts if that changes. */
	uint64_t version;

	Names   names;   /* No answer so far has shown these candidates to be in use. */
	GArray *awaited; /* These processes (uint64_t) have not answered in this round. */
	int64_t repeat_ms;
	int64_t until_ms; /* At this time the round times out, or the idle pause ends. */

	/* These are the sets of names that this node watches for any node's sweep. */
	GPtrArray *watches;
} Sweep;

void sweep_init(Sweep *sweep, const Repair *repair);
void sweep_clear(Sweep *sweep);
void sweep_note_use(Sweep *sweep, const VmqSegmentName *name);
void sweep_take(Sweep *sweep, const SegmentPeer *from, const SegmentMessage *msg);
void sweep_answer(Sweep *sweep, uint64_t ticket, bool is_synced);
void sweep_run(Sweep *sweep);

/*
 * Returns whether a sweep could ask every journal: none is being emptied after a stop or failover,
 * this node's own is in the cluster map, and each writer answers and has reported its segments.
 */
bool sweep_hears_all_journals(const Locations *locations);
