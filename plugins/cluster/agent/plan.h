/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - computes the change of the cluster map that this node should propose
 *
 * There is no leader. Each node compares the map (store/map.h) with what it knows, and proposes the
 * difference:
 *
 * - A new process replaces the member that has its node name, once the old process is dead.
 * - A member without an active journal adds one, with its replicas.
 * - A writer updates the in-sync set (placement.h), lets its journal drain when it leaves, and
 *   removes the journal when it is empty.
 * - A restarted writer puts the ID of its new process into the journal's entry.
 * - If another listed copy is more complete than a new writer's own, the writer passes the journal
 *   to the node with that copy. The journal then drains.
 * - A writer that cannot read its copy does the same, and unlists that copy.
 * - A new writer records the listed copies that it could not compare with its own as *skipped*.
 *   The skipped node removes that record once it has checked its copy (agent_damage.c).
 * - A node with a listed copy makes itself the writer if the writer is dead. The journal then
 *   drains.
 * - A node with an unlisted copy makes itself the writer if no listed disk is a member any more.
 * - A node that wants to delete an unlisted, idle copy first raises the epoch (replica.h).
 * - A leaving member removes itself when nothing depends on it.
 * - Any member chooses the voters, removes dead members on which nothing depends, and removes a
 *   journal of which no member has a copy.
 *
 * Sessions can move only while all writers reach each other. If two writers cannot reach each other
 * for takeover_after, although other nodes reach both, the one with the higher disk ID *gives way*:
 * its journal fails over. Another node may take over only if it has received or written its copy
 * since it started, as a copy found on disk may be old (replica_is_witnessed()). A member gets a
 * new journal only while it reaches all writers that others reach.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "agent/placement.h"
#include "replication/replica.h"

/* A Comparison is the state of the check for a longer listed copy (agent_compare.c). */
typedef struct {
	uint64_t version;   /* the map's version when the check began; 0 if no check is running */
	uint64_t awaited;   /* the disk whose answer or takeover the check waits for, or 0 */
	uint64_t further;   /* a disk that is known to have a longer copy than ours, or 0 */
	uint64_t successor; /* the process on `further` that is to take over; 0 until chosen */
	int64_t  waited_ms, looked_ms;

	/* For the map to record: the disks not compared, and how far the chosen copy reaches. */
	MapCopies     skipped;
	ReplicaExtent extent;
} Comparison;

typedef enum {
	LOAD_DONE,    /* The normal state. It follows LOAD_PENDING at the first append. */
	LOAD_PENDING, /* Our copy, opened to drain, may be damaged, so the others stay listed. */
	LOAD_FAILED,  /* The copy is unreadable. Holding.comparison names the next writer. */
} LoadState;

/* A Holding is this node's state for a journal that it writes or has a copy of. */
typedef struct {
	uint64_t journal;
	Replica *replica;
	Writer  *writer; /* This is NULL unless this node writes the journal. */

	/* On the writer, this is MAP_ACTIVE until AgentOps.drain is called, then MAP_DRAINING. */
	MapState state;

	/* On the writer: the listed disks that the map did not mark skipped when the journal was opened. */
	MapCopies unskipped;

	MapCopies  wanted;
	Comparison comparison;
	LoadState  load;
	bool       has_surplus; /* Our copy has units that a new writer lacked (agent_damage.c). */
	bool       is_empty;    /* The journal has finished draining. */

	bool was_unreadable; /* `load` is LOAD_FAILED, or was at some earlier time. */

	/*
	 * If this is set, AgentOps.discard keeps the copy for the operator, as its sessions may
	 * exist nowhere else. It is set in two cases: (1) this is the only listed copy of an active
	 * journal, and no second copy has been proposed; (2) the node has lost its saved state, and
	 * the cluster has retired the journal.
	 */
	bool is_only;

	/* The last time when the copy was listed or received data, or its writer was not heard. */
	int64_t useful_ms;

	bool is_stray; /* `useful_ms` is so long ago that the copy should be deleted. */
} Holding;

typedef enum { PLAN_STAY, PLAN_STOP, PLAN_LEAVE } PlanGoal;

typedef struct {
	const Viewpoint *self;
	const Map       *map;
	GHashTable      *holdings; /* This maps a journal's ID to its Holding. */
	PlanGoal         goal;
	bool             is_settled; /* The node has run long enough to hear from all live nodes. */

	/* Propose a map even if nothing changes, to settle whether an unanswered swap succeeded. */
	bool needs_version;

	uint64_t fresh_id; /* A new journal gets this ID. */

	/* The journal that this node brings into the cluster, until the map has it; or NULL. */
	const MapJournal *carried;

	/* Another node's journal to add to the map and drain (failover/adoption.h), or NULL. */
	const MapJournal *adopted;

	const GArray *removed; /* These are the disks of the members that an operator removes. */
	const GArray *forced;  /* These disks are removed even if that loses data. */

	/* The map should say that the cluster has segments (files of long queues). */
	bool has_segments;

	/* Returns whether a member must stay because its segments are needed. It may be NULL. */
	bool (*needs_member)(void *data, const MapMember *member);

	void *data;
} PlanInput;

/* Returns a draft of the next map, or NULL if there is nothing to change. */
Map *plan_next(const PlanInput *input);

/* Returns the draft of a new cluster's first map. `input->map` must have no members. */
Map *plan_first(const PlanInput *input);

/* Returns the member that has this node's name or disk but is another live process, or NULL. */
const MapMember *plan_find_rival(const Viewpoint *self, const Map *map);

/*
 * Returns a writer that this node cannot hear, although other nodes have heard it for at least
 * `for_ms`. Returns NULL if there is none. Only disk IDs less than `below_disk` count.
 */
const MapMember *plan_find_apart(const Viewpoint *self, const Map *map, int64_t for_ms,
                                 uint64_t below_disk);

/* Returns a journal for which `disk` is the only member with a listed copy, or NULL. */
const MapJournal *plan_find_dependent(const Map *map, uint64_t disk);
