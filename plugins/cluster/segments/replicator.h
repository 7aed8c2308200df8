/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicator.h - segment replication: keeps copies of each segment on several nodes
 *
 * A *segment* is an immutable file that holds a part of a long message queue. It is in use while a
 * node's journal names it. store/map.h defines the other terms. This header is the only interface
 * to these parts:
 *
 *   locations.h      tracks which node has and uses which segment
 *   jobs.h        stores and reads segments on any node
 *   transfers.h   serves requests for this node's disk
 *   repair.h      makes missing copies
 *   sweep.h       deletes unused copies
 *
 * The replicator does no I/O and reads no clock. Its *host* does that for it (host.h): either
 * failover/backlogs.c or the simulator, tests/sim/replicators.c.
 *
 * Threads: one.
 */
#pragma once

#include "segments/host.h"

typedef struct Replicator Replicator;

Replicator *replicator_new(uint64_t process, unsigned n_copies, const ReplicatorOps *ops,
                           void *data);

/* Frees the replicator. Pending puts and reads get their callbacks with a failure. */
void replicator_free(Replicator *repl);

/*
 * At the start, the host reports each segment on the local disk with replicator_add_copy(), and
 * each one in the journal with replicator_use(). Then it calls replicator_start(). The replicator
 * is idle until then, and until it has a map.
 */
void replicator_add_copy(Replicator *repl, const VmqSegmentName *name);
void replicator_start(Replicator *repl);

/*
 * Updates the replicator's view of the members. Call it several times a second, and before this
 * node acts on a new map. The map must be saved on this node's disk already.
 */
void replicator_look(Replicator *repl, const Map *map, uint64_t own_disk, int64_t now_ms);

/* Does the pending work. Call it after each replicator_look(), and after ReplicatorOps.wake. */
void replicator_run(Replicator *repl, int64_t now_ms);

/* Handles a message from another node. Returns false if it is malformed. */
bool replicator_receive(Replicator *repl, uint64_t process, VmqBytes packed);

void replicator_answer(Replicator *repl, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                       const char *why);

/* Reports the result of a background check (scrub) of a whole local file. */
void replicator_note_scrub(Replicator *repl, const VmqSegmentName *name, VmqSegmentResult result,
                           const char *why);

/*
 * These four implement VmqSegmentOps of <vibemq/segment.h>: they store a new segment, read blocks,
 * and note that this node begins or ceases to use a segment. `done` is called from
 * replicator_run().
 */
void replicator_put(Replicator *repl, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
                    void *data);
void replicator_read(Replicator *repl, const VmqSegmentName *name, uint64_t offset,
                     VmqSegmentDone done, void *data);
void replicator_use(Replicator *repl, const VmqSegmentName *name);
void replicator_unuse(Replicator *repl, const VmqSegmentName *name, bool is_private);

/*
 * Returns whether a member must stay in the map for its segments: it is dead and may have the last
 * copy of one, or it is leaving and has not yet copied all of them to other nodes.
 */
bool replicator_needs_member(const Replicator *repl, const MapMember *member);

typedef struct {
	bool has_segments; /* The cluster has segments, or may have some. */

	/* These count the used segments with too few copies, only one, and none in reach. */
	unsigned n_short, n_single, n_away;

	const char *absent; /* If `n_away` is not 0, this names a node to bring back. */

	/*
	 * If there are segments, this names a member that is silent or has not reported its own
	 * yet. It is NULL if there is no such member.
	 */
	const char *untold;

	/*
	 * While this node stops, these count the segments of which no remaining node has a copy,
	 * and all those that still keep it from leaving.
	 */
	unsigned n_last, n_owed;

	/* The counts are stale, as a recount after a membership change is running. */
	bool is_counting;
} ReplicatorStatus;

/* Returns the current status. Its strings are valid until the next call of the replicator. */
ReplicatorStatus replicator_get_status(const Replicator *repl);
