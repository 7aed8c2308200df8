/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dispatch.h - a shared group is a work queue
 *
 * A job with QoS 1 or 2 goes to a connected member that has room (capacity.h, choice.h). If there is none, or
 * if other jobs wait, it goes to the *group queue* on this node (group/scheduler.h):
 *
 *     publisher ──► member with room, here or on another node
 *         └──► group queue ──► the same, later
 *
 * Jobs travel between workers in batches. So that none overtakes another, the direct way is closed while
 * a job is in the queue or on its way from or to it. The group queue in turn waits for older jobs to arrive.
 * The direct way is also closed while a connected member may not read everything: only the group queue can ask about rights.
 * A job with QoS 0 needs no room, and ignores that the direct way is closed unless its group is keyed.
 *
 * A `number` is that of a group: see router_find_group().
 *
 * Threads: any worker, unless a function says otherwise.
 */
#pragma once

#include "route/capacity.h"
#include "route/job.h"
#include "route/membership.h"
#include "route/router.h"

typedef struct DispatchOps {
	unsigned (*find_worker)(const char *group); /* of its group queue */

	/* At the end of a turn, and without a lock. */
	void (*wake_queue)(const char *group); /* there may be room, or the members have changed */
	void (*tell_room)(const char *group);  /* see dispatch_get_load() */
	void (*prune)(const char *group);      /* router_prune_group() */
} DispatchOps;

/* Before the first message. Without it, each job is bound to a member at once. */
void dispatch_start(Router *router, const DispatchOps *ops);
void dispatch_close(Router *router); /* no group gets a new queue any more */
void dispatch_stop_worker(void);     /* when it has no sinks any more */

/*
 * Adds a receiver for each group in matches->groups, and empties that list. A group that cannot take the
 * job is skipped. With ROUTE_LOCAL_ONLY, members on other nodes do not count. The receivers follow the
 * other matches, sorted by worker, and are not merged with them: a client that also has a plain
 * subscription gets the message twice. `job` NULL: the members take turns, and nothing is counted.
 */
void dispatch_assign(Router *router, RouteFlags flags, const Job *job, Matches *matches);

/* The receiver has got the job, or never will. */
void dispatch_note_arrival(Router *router, uint32_t number, VmqAddr receiver, Way way,
                           uint32_t bytes);

/* ---- members; on their own worker ---- */

/* A session has its capacity from before its first shared subscription until after its last one. */
MemberCapacity *dispatch_open_capacity(Router *router, VmqAddr session, const char *name);
void            dispatch_close_capacity(Router *router, MemberCapacity *capacity);
void            dispatch_offer(Router *router, MemberCapacity *capacity, VmqGroupRoom room);

/*
 * A member that is behind gets jobs only while no other one works, unless they have a key. It repeats this call
 * a few times a second, which wakes the groups that have passed it over.
 */
void dispatch_set_behind(Router *router, MemberCapacity *capacity, bool is_behind);

/* See vmq_group_is_behind(); from any worker. */
bool dispatch_is_behind(Router *router, uint32_t number);

/* For the sink that relays to a node: see vmq_group_set_room(). */
void dispatch_offer_node(Router *router, uint32_t number, VmqAddr sink, VmqGroupRoom room);

/* See vmq_group_get_max_packet() and vmq_group_set_max_packet(); from any worker. */
uint32_t dispatch_get_max_packet(Router *router, uint32_t number);
void     dispatch_set_max_packet(Router *router, uint32_t number, VmqAddr sink, uint32_t limit);

/* ---- the group queue; on its own worker ---- */

/* VMQ_ADDR_NONE: it takes no more jobs. */
void dispatch_set_queue(Router *router, uint32_t number, VmqAddr queue);

/* It has grown by `n` jobs, or shrunk. `n_skipped` of its jobs do not count as VmqGroupLoad.n_waiting. */
void dispatch_count_queued(Router *router, uint32_t number, int32_t n, uint32_t n_skipped);

void dispatch_wake_queue(Router *router, uint32_t number); /* from any worker */

/* See vmq_group_pause(); from any worker. The pause ends when the group gets a new queue. */
bool dispatch_pause_queue(Router *router, uint32_t number);

/* In a keyed group. */
KeyOwner dispatch_find_owner(Router *router, uint32_t number, RouteFlags flags, const Job *job);

/*
 * Whether the owner could get a job now. An owner without an address stands for all of its kind, and NULL for
 * anybody. If not, the queue is woken when that changes.
 */
bool dispatch_has_room(Router *router, uint32_t number, const KeyOwner *owner);

/* After a queued job has found no member: whether one has room for this other job. Reserves nothing. */
bool dispatch_has_room_for(Router *router, uint32_t number, RouteFlags flags, const Job *job);

/* Whether a member here has room, and uses at most a quarter of its window. A change of that wakes nobody. */
bool dispatch_lacks_work(Router *router, uint32_t number, VmqAddr member);

/* Closes the direct way of a keyed group while other nodes may have older jobs (group/merge.h); from any worker. */
void dispatch_set_bounded(Router *router, uint32_t number, bool is_bounded);

/* Appends a VmqNodeBound with only its sink for each node that has connected members. */
void dispatch_list_nodes(Router *router, uint32_t number, GArray *bounds);

/* ---- the membership; see membership.h ---- */

void dispatch_describe_member(Router *router, uint32_t number, VmqAddr session,
                              const MembershipEntry *entry);

/* `sink` relays to another node, or is the group queue. */
void dispatch_describe_others(Router *router, uint32_t number, VmqAddr sink, VmqBytes list);

GPtrArray *dispatch_list_members(Router *router, uint32_t number, bool elsewhere);

/* ---- questions ---- */

typedef struct {
	bool     has_members, has_connected; /* on any node */
	bool     has_older;                  /* jobs on their way that precede those of the queue */
	bool     is_lasting;                 /* its queue here keeps jobs without a member */
	bool     has_several;                /* connected ones */
	uint32_t n_suspended;                /* see router_set_suspended() */
	uint32_t most_members;               /* at one time, since the group began */
	uint32_t membership_version;         /* 0: all members have always been ordinary */
	bool     has_jobs;                   /* in its queue, or on their way to or from it */
	uint32_t owners_version;             /* changes whenever a key may get another owner */
	uint32_t n_connected_here;
	uint32_t n_jobs;     /* see has_jobs */
	bool     is_paused;  /* see dispatch_pause_queue() */
	int64_t  settled_ms; /* the members have changed, and bounds may be missing until then */
} GroupCensus;

GroupCensus  dispatch_take_census(Router *router, uint32_t number);
VmqGroupLoad dispatch_get_load(Router *router, uint32_t number); /* see vmq_group_get_load() */
bool         dispatch_is_open(const Router *router);             /* false after dispatch_close() */

/* Whether returned jobs wait although their group has no member: that may be changing its node. */
bool dispatch_awaits_members(const Router *router);
