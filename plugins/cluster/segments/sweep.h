/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h - deletes this node's copies of segments that no journal names
 *
 * A name can move between journals while they are asked, so the writer of each is asked twice: to watch some
 * names, and, when all do, which of them it has not used since. docs/internals/backlogs.md has the reasons. Pure.
 */
#pragma once

#include "segments/repair.h"

typedef enum { SWEEP_IDLE, SWEEP_WATCHING, SWEEP_REPORTING } SweepState;

typedef struct {
	Census     *census;
	const Names *findings; /* of the repair */
	SweepState  state;
	uint64_t    id, watch_id; /* of the present request, and of the first one */
	uint64_t    version;      /* of the map */
	Names        names;        /* that nobody has used so far */
	GArray     *awaited;      /* processes */
	int64_t     repeat_ms;
	int64_t     until_ms; /* the end of this state */
	GPtrArray  *watches;  /* for the sweeps of all nodes */
} Sweep;

void sweep_init(Sweep *sweep, const Repair *repair);
void sweep_clear(Sweep *sweep);
void sweep_note_use(Sweep *sweep, const VmqSegmentName *name);
void sweep_take(Sweep *sweep, const SegmentPeer *from, const SegmentMessage *msg);
void sweep_answer(Sweep *sweep, uint64_t ticket, bool is_synced);
void sweep_run(Sweep *sweep);

/* Whether each journal is active, and its writer has told its names. */
bool sweep_hears_all_journals(const Census *census);
