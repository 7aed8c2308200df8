/* SPDX-License-Identifier: Apache-2.0 */
/*
 * depot.h - keeps the segments of long queues on several nodes; the one interface to the parts below it
 *
 *	census.h	who has and uses what		transfers.h	serves this node's shelf
 *	errands.h	puts and reads			repair.h	makes missing copies
 *	sweep.h		deletes
 *
 * Its hosts (host.h) are failover/backlogs.c and the simulator, tests/sim/depots.c.
 *
 * Pure: time and bytes come from outside.        Threads: one.
 */
#pragma once

#include "segments/host.h"

typedef struct Depot Depot;

Depot *depot_new(uint64_t process, unsigned n_copies, const DepotOps *ops, void *data);
void   depot_free(Depot *depot); /* puts and reads fail */

/* It does nothing until it has a map, and was told of all that is on the shelf and in the journal. */
void depot_add_copy(Depot *depot, const VmqSegmentName *name);
void depot_start(Depot *depot);

/* Several times a second, and before this node acts on a new map, which must be saved. */
void depot_look(Depot *depot, const Map *map, uint64_t own_disk, int64_t now_ms);
void depot_run(Depot *depot, int64_t now_ms); /* after each look, and after DepotOps.wake */

bool depot_receive(Depot *depot, uint64_t process, VmqBytes message); /* false: malformed */
void depot_answer(Depot *depot, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                  const char *why);

/* The shelf has read a whole file of its own accord. */
void depot_note_scrub(Depot *depot, const VmqSegmentName *name, VmqSegmentResult result,
                      const char *why);

/* See VmqSegmentOps. The callbacks come from depot_run(). */
void depot_put(Depot *depot, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
               void *data);
void depot_read(Depot *depot, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
                void *data);
void depot_use(Depot *depot, const VmqSegmentName *name);
void depot_unuse(Depot *depot, const VmqSegmentName *name, bool is_private);

/* Whether a dead member may have the last copy of a segment, or one that leaves has not handed over all. */
bool depot_needs_member(const Depot *depot, const MapMember *member);

typedef struct {
	bool        has_segments; /* the cluster has, or may have: for MapMember.has_segments */
	unsigned    n_short, n_single, n_away; /* see Finding in repair.h */
	const char *absent;                    /* with n_away: the node to bring back */
	const char *untold; /* with has_segments: a member whose names are not known; or NULL */
	unsigned    n_last, n_owed; /* while this node stops: see Finding */
	bool        is_counting;    /* the numbers still lack a change of the members */
} DepotStatus;

DepotStatus depot_get_status(const Depot *depot); /* valid until the next call of the depot */
