/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - who proposes what
 *
 * There is no leader. Each node compares the map with what it knows, and proposes the difference.
 *
 *	who			proposes
 *	a new process		itself as the member of its name, once the last one is dead
 *	a member		a journal of its own, with its replicas, if it has no active one
 *	the writer		the in-sync set (placement.h); to drain when it leaves; to retire when empty
 *	the writer's disk	its new process as the writer, after a restart
 *	a new writer		a listed copy as the writer, if that reaches further than the one that it
 *				has found on its disk. The journal drains from then on.
 *	a listed copy		itself as the writer, if that is dead. The journal drains from then on.
 *	an unlisted copy	itself as the writer, if no listed disk is a member any more; a new
 *				epoch, if it is fed no more, so that it may be deleted
 *	a member that leaves	its own removal, when nothing depends on it
 *	any member		the voters; to forget dead members on which nothing depends; to end a
 *				journal of which no member has a copy
 *
 * Sessions can move only while all writers reach each other. If two do not for takeover_after, although
 * others hear both, the one with the higher disk *gives way*: its journal fails over to a copy that
 * is witnessed (replica.h).
 * A member gets a new journal only while it hears all writers that others hear.
 *
 * Each change of a journal's entry raises its epoch. Pure.
 */
#pragma once

#include "failover/placement.h"
#include "replication/replica.h"

/* The map names this process as the writer, but it has not opened the journal: see agent_compare.c. */
typedef struct {
	uint64_t version; /* of the map that has named it; 0: there is no comparison */
	uint64_t awaited; /* a listed disk that has not answered, or reaches further */
	uint64_t further; /* the same, if it reaches further; else 0 */
	uint64_t successor; /* the process of that disk, if it is to take over; 0: not yet */
	int64_t  waited_ms, looked_ms;
} Comparison;

/* A journal of which this node has something. */
typedef struct {
	uint64_t  journal;
	Replica  *replica;
	Writer   *writer; /* NULL: this node does not write it */
	MapState  state;  /* what the host was told, while it is written */
	MapCopies wanted;
	Comparison comparison;
	bool      is_empty; /* the host has drained it */
	bool    is_only; /* it is active, and no other copy can be listed: nobody else drains it */
	int64_t useful_ms; /* when the copy was last listed, fed, or without a live writer */
	bool    is_stray;  /* that was long ago */
} Holding;

typedef enum { PLAN_STAY, PLAN_STOP, PLAN_LEAVE } PlanGoal;

typedef struct {
	const Viewpoint *self;
	const Map       *map;
	GHashTable      *holdings; /* journal -> Holding */
	PlanGoal         goal;
	bool             is_settled; /* there was time to hear the others */
	bool     needs_version;      /* to end the doubt about a proposal, even without a change */
	uint64_t fresh_id;           /* for a new journal */
	const MapJournal *carried;   /* a journal that is not in the map yet, or NULL */
	const MapJournal *adopted;   /* one that is to enter it as draining, or NULL */
	const GArray     *removed;   /* disks of members that an operator removes */
	const GArray     *forced;    /* those of them for which data may be lost */

	bool has_segments;                                           /* see MapMember */
	bool (*needs_member)(void *data, const MapMember *member); /* see AgentOps */
	void *data;
} PlanInput;

/* A draft of the next map; NULL: there is nothing to change. */
Map *plan_next(const PlanInput *input);

/* The draft of version 1. `input->map` is empty. */
Map *plan_first(const PlanInput *input);

/* The member that has this node's name or disk and is another, live process; NULL: none. */
const MapMember *plan_find_rival(const Viewpoint *self, const Map *map);

/* A writer with a lower disk that others have heard for `for_ms`, and this node has not; or NULL. */
const MapMember *plan_find_apart(const Viewpoint *self, const Map *map, int64_t for_ms,
                                 uint64_t below_disk);

/* A journal that no listed disk of a member would have without this one; NULL: none. */
const MapJournal *plan_find_dependent(const Map *map, uint64_t disk);
