/* SPDX-License-Identifier: Apache-2.0 */
/* router_priv.h - the inside of the router, for the files of this folder */
#pragma once

#include "route/members.h"
#include "route/membership.h"
#include "route/pasts.h"
#include "route/pool.h"
#include "route/router.h"
#include "route/tree.h"
#include "run/brlock.h"

#include <stdatomic.h>

typedef struct Filter Filter;

typedef enum {
	GROUP_NO_MEMBER,
	GROUP_HAS_MEMBERS,
	GROUP_TO_REPORT, /* when no sink is suspended any more: see router_set_suspended() */
} GroupPresenceState;

/* For desertion.c. With all fields 0 it never had a member. */
typedef struct {
	GroupPresenceState state;
	bool               has_connected, has_member_here; /* as of the last change */
	atomic_bool        has_had_jobs;
	int64_t            began_ms;     /* when the first member came */
	int64_t            left_here_ms; /* when the last member on this node left */
} GroupPresence;

/* After this time, other nodes know that a member has left a node. */
#define GROUP_NEWS_MS 1000

/* A shared group. Groups with one name on different filters have nothing to do with each other. */
typedef struct Group Group;
struct Group {
	uint32_t      number;
	Group        *next, *prev; /* of the same filter */
	Members       members;
	GroupPresence presence;

	/* dispatch.c notes these for last_member.c. */
	bool    has_had_several; /* connected members at one time */
	int64_t several_ms;      /* since when several members are connected; 0: they are not */

	/* For dispatch.c. */
	Pool             pool;
	Membership       membership;
	VmqAddr          queue;
	bool             is_paused; /* see dispatch_pause_queue() */
	uint32_t         most_members;
	uint32_t         n_changes; /* of the members */
	_Atomic uint32_t n_waiting; /* jobs in the queue, or on their way to or from it */
	_Atomic uint32_t n_skipped; /* of these, the ones that hold up no member here */
	_Atomic uint32_t n_older;   /* jobs on their way that those in the queue must not pass */
	_Atomic uint32_t n_taken;   /* see VmqGroupLoad */
	atomic_bool      is_blocked, is_watched; /* the group queue, or a plugin, waits for room */
	atomic_bool      is_bounded;             /* see dispatch_set_bounded() */
	uint64_t         n_connected;            /* on all nodes, as of the last change */
	int64_t          settled_ms;             /* see GroupCensus */

	char text[]; /* "$share/<name>/<filter>" */
};

/* The value of a node in the tree: the subscriptions to one filter. */
struct Filter {
	GrantList grants; /* plain subscriptions */
	Group    *groups;
	uint32_t  n_local; /* grants that are not a relay's, plain and shared */
	uint32_t  n_plain; /* of these, the plain ones */
};

typedef struct {
	Hashed *set;
	Match   grant;
} HashedGrants;

/* The latest groups that have ended: see desertions_name_ended_group(). */
#define N_ENDED_GROUPS 128

typedef struct {
	uint32_t number;
	char    *text; /* NULL: the place is free */
} EndedGroup;

struct Router {
	Brlock     *lock;
	TreeNode   *root;
	GrantList   retained; /* sinks that want all retained messages */
	GrantList   all;      /* sinks that want every message */
	GArray     *hashed;   /* of HashedGrants */
	unsigned    n_grants;
	GHashTable *groups;         /* by number */
	GHashTable *groups_by_name; /* Group.text -> Group */
	Pasts       pasts;          /* only while `all` has a sink */
	atomic_bool is_closing;     /* see router_close_members() */
	atomic_bool is_closed;      /* see dispatch_close() */
	atomic_bool keeps_members;  /* see router_keep_members() */

	GHashTable               *capacities;   /* a set of MemberCapacity */
	GHashTable               *pool_members; /* a set of PoolMember */
	const struct DispatchOps *ops;
	void (*_Atomic on_desertion)(const char *group, uint64_t member_ms);

	/* For last_member.c: the requests since the last client that could go at once. 0: none. */
	_Atomic int64_t first_kept_ms, last_kept_ms;

	EndedGroup ended[N_ENDED_GROUPS]; /* a ring */
	unsigned   n_ended;

	_Atomic uint32_t generation;
	_Atomic uint32_t last_group; /* the number that was used last */
};

extern _Thread_local uint64_t router_n_steps; /* see router_steps() */

GHashTable *dispatch_new_set(void); /* it owns structs that begin with a MemberKey */

/* With the write lock: the sink has joined, changed or left. `node` is that of router_set_node(). */
void dispatch_note_change(Router *router, Group *group, VmqAddr sink, const char *node);

/* With the write lock, and before the sink loses its capacity. */
void desertion_note_change(Router *router, Group *group, VmqAddr sink);

/* After the write lock is released. */
void desertion_report(Router *router);

/* With the write lock, before the group is freed. */
void desertion_note_end(Router *router, const Group *group);
