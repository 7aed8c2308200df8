/* SPDX-License-Identifier: Apache-2.0 */
/*
 * placement.h - which disks should have a journal, and which of them the map should list
 *
 * Replicas go to live members that do not stop: first to another zone, then to a node with a disk. One
 * that works stays where it is, unless its member stops, or there is a better place by these two. A disk
 * that stops without a successor remains a member, and keeps its replicas.
 *
 * A replica leaves a slow disk (speed.h) if there is a place that is as good by those two, and none goes
 * there while there is any other.
 *
 * A replica is *listed* only if `takeover` is on, and the store could decide without its node and
 * without the writer's. Otherwise, as with two nodes and the built-in store, it gets its copy all the
 * same, but the writer goes on alone when it is silent, and nobody fails over. A writer that stops need
 * not go on alone, and one without a disk should not, so for these the second condition is enough. The
 * latter lists a replica that it could not drop only if it has no other.
 *
 * A silent replica is dropped in the step that lists its successor, so nothing is acknowledged with
 * one copy. The last one is dropped only if no other node can take its place, not even a slow one.
 *
 * Pure.
 */
#pragma once

#include "failover/roster.h"
#include "replication/writer.h"

/* What a node knows about itself and the others. */
typedef struct {
	const char   *name, *zone;
	uint64_t      disk, process;
	bool          has_disk;
	bool          is_builtin; /* the store */
	bool          takes_over;
	bool          is_stopping;
	unsigned      n_replicas;
	const Roster *roster;
} Viewpoint;

/* Whether `takeover` is on, and the store could decide without this node. */
bool placement_may_fail_over(const Viewpoint *self, const Map *map);

typedef enum {
	SUCCESSOR_NONE,
	SUCCESSOR_AWAITED, /* it is silent but not dead, or still has to join */
	SUCCESSOR_HEARD
} Successor;

/* The best node that stays, and could take over from one that stops. It may be this node. */
Successor placement_find_successor(const Viewpoint *self, const Map *map, bool needs_disk);

/* The replicas that a journal of this node should have. `writer` is NULL for a new journal. */
MapCopies placement_choose(const Viewpoint *self, const Map *map, const MapJournal *entry,
                           const Writer *writer);

/* The in-sync set to propose on the way to `wanted`. A new journal lists them at once. */
MapCopies placement_list(const Viewpoint *self, const Map *map, const MapJournal *entry,
                         const Writer *writer, const MapCopies *wanted);

/* How many live copies come before this node when the writer is dead; -1: it may not take over. */
int placement_get_turn(const Viewpoint *self, const Map *map, const MapJournal *entry);

/* Whether a journal is only in memory and its writer stops, while a disk that stops could still take it. */
bool placement_seeks_refuge(const Viewpoint *self, const Map *map);
