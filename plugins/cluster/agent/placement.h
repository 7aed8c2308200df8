/* SPDX-License-Identifier: Apache-2.0 */
/*
 * placement.h - chooses the nodes that get replicas of a journal
 *
 * store/map.h defines the terms. A *successor* is a node that stays, and can take over from one
 * that stops.
 *
 * Replicas go to live members that are not stopping. Another zone is preferred, and then a node
 * with a disk. A working replica moves only if its member stops, or another member is better by
 * these two criteria. A node with a disk that stops without a successor remains a member, and keeps
 * its replicas.
 *
 * A replica leaves a slow disk (speed.h) if another member is as good by those criteria. A slow
 * disk gets a new replica only as a last resort.
 *
 * A replica is listed only if the option `takeover` is on, and the map could still change if either
 * node died: to fail over from the writer, or to unlist the replica. (The replica's death is not
 * considered if the writer is stopping, or has neither a disk nor another replica.) An unlisted
 * replica, as with two nodes and the built-in store, still gets its copy. But the writer does not
 * wait for it when it is silent, and nothing fails over.
 *
 * A silent replica is dropped in the same change that lists its replacement, so nothing is
 * acknowledged with only one copy.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "agent/roster.h"
#include "replication/writer.h"

/* A Viewpoint is what this node knows about itself and, through `roster`, about the others. */
typedef struct {
	const char   *name, *zone;
	uint64_t      disk, process;
	bool          has_disk;
	bool          is_builtin; /* The cluster uses the built-in store. */
	bool          takes_over;
	bool          is_stopping;
	bool          awaits_room; /* The node takes no journal, as its disk is full. */
	unsigned      n_replicas;
	const Roster *roster;
} Viewpoint;

/* Returns whether `takeover` is on, and the store could change the map if this node died. */
bool placement_may_fail_over(const Viewpoint *self, const Map *map);

typedef enum {
	SUCCESSOR_NONE,
	SUCCESSOR_AWAITED, /* A possible successor is silent but not dead, or is still joining. */
	SUCCESSOR_HEARD
} Successor;

/*
 * Returns whether a successor exists, and whether it is heard. This node itself counts as one
 * unless it is stopping. If `needs_disk` is set, only members with a disk count.
 */
Successor placement_find_successor(const Viewpoint *self, const Map *map, bool needs_disk);

/* Returns the disks that should replicate our journal. `writer` is NULL if the journal is new. */
MapCopies placement_choose(const Viewpoint *self, const Map *map, const MapJournal *entry,
                           const Writer *writer);

/*
 * Returns the in-sync set to propose next, as a step towards the replicas in `wanted`. A replica is
 * listed when it has caught up, or at once if the journal is new (`writer` is NULL).
 */
MapCopies placement_list(const Viewpoint *self, const Map *map, const MapJournal *entry,
                         const Writer *writer, const MapCopies *wanted);

/*
 * Returns this node's place in the queue to take over from a dead writer, starting at 0. Only live
 * nodes with a listed copy are in that queue. Returns -1 if this node's copy is not listed.
 */
int placement_get_turn(const Viewpoint *self, const Map *map, const MapJournal *entry);

/*
 * Returns whether some stopping node's journal exists only in memory, while another stopping node
 * has a disk. A stop of the whole cluster then waits until the journal is copied to a disk.
 */
bool placement_seeks_refuge(const Viewpoint *self, const Map *map);
