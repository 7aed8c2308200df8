/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicator.h - keeps the segments of long queues on several nodes; the one interface to the parts below it
 *
 *	census.h	who has and uses what		transfers.h	serves this node's shelf
 *	jobs.h	puts and reads			repair.h	makes missing copies
 *	sweep.h		deletes
 *
 * Its hosts (host.h) are failover/backlogs.c and the simulator, tests/sim/replicators.c.
 *
 * Pure: time and bytes come from outside.        Threads: one.
 */
#pragma once

#include "segments/host.h"

typedef struct Replicator Replicator;

Replicator *replicator_new(uint64_t process, unsigned n_copies, const ReplicatorOps *ops,
                           void *data);
void        replicator_free(Replicator *repl); /* puts and reads fail */

/* It does nothing until it has a map, and was told of all that is on the shelf and in the journal. */
void replicator_add_copy(Replicator *repl, const VmqSegmentName *name);
void replicator_start(Replicator *repl);

/* Several times a second, and before this node acts on a new map, which must be saved. */
void replicator_look(Replicator *repl, const Map *map, uint64_t own_disk, int64_t now_ms);
void replicator_run(Replicator *repl,
                    int64_t     now_ms); /* after each look, and after ReplicatorOps.wake */

bool replicator_receive(Replicator *repl, uint64_t process, VmqBytes packed); /* false: malformed */
void replicator_answer(Replicator *repl, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                       const char *why);

/* The shelf has read a whole file of its own accord. */
void replicator_note_scrub(Replicator *repl, const VmqSegmentName *name, VmqSegmentResult result,
                           const char *why);

/* See VmqSegmentOps. The callbacks come from replicator_run(). */
void replicator_put(Replicator *repl, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
                    void *data);
void replicator_read(Replicator *repl, const VmqSegmentName *name, uint64_t offset,
                     VmqSegmentDone done, void *data);
void replicator_use(Replicator *repl, const VmqSegmentName *name);
void replicator_unuse(Replicator *repl, const VmqSegmentName *name, bool is_private);

/* Whether a dead member may have the last copy of a segment, or one that leaves has not handed over all. */
bool replicator_needs_member(const Replicator *repl, const MapMember *member);

typedef struct {
	bool        has_segments; /* the cluster has, or may have: for MapMember.has_segments */
	unsigned    n_short, n_single, n_away; /* see Finding in repair.h */
	const char *absent;                    /* with n_away: the node to bring back */
	const char *untold; /* with has_segments: a member whose names are not known; or NULL */
	unsigned    n_last, n_owed; /* while this node stops: see Finding */
	bool        is_counting;    /* the numbers still lack a change of the members */
} ReplicatorStatus;

ReplicatorStatus
replicator_get_status(const Replicator *repl); /* valid until the next call of the replicator */
