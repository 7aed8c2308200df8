/* SPDX-License-Identifier: Apache-2.0 */
/*
 * router.h - finds the subscribers of a topic
 *
 * The router maps topic filters to the addresses of sinks (sessions, and links to other nodes),
 * with the terms that each sink was granted. All workers share it, and every PUBLISH asks it, or
 * the worker's cache of its results (cache.h).
 *
 * Shared subscriptions: a filter that begins with "$share/<group>/" makes the sink a member of this
 * group. One member of each group gets a message [MQTT-4.8.2-4]. That takes two steps, because the
 * result of the first is the same for all messages with one topic and can be cached:
 *
 *     router_match()           finds the plain subscriptions, and the numbers of the groups
 *     dispatch_assign()        adds one member, or the queue, of each of these groups to them
 *
 * Owner:   broker.c, from before the first worker starts until the last ends. Threads: any worker.
 * A search takes the calling worker's own read lock, so searches never wait
 *          for each other. A change takes the locks of all workers. SUBSCRIBE and UNSUBSCRIBE make
 *          changes, PUBLISH does not.
 * Memory:  filters are copied. Results hold addresses, never references. Fails:   never. Callers
 * have checked the filters.
 */
#pragma once

#include "route/hashed.h"
#include "route/matches.h"

#include <vibemq/group.h>

typedef struct Router Router;

Router *router_new(unsigned n_workers);
void    router_free(Router *router); /* accepts NULL */

/* ---- subscriptions ---- */

/*
 * Grants `filter` to `sink`, or changes an existing grant. It has one Subscription Identifier at
 * most.
 *
 * Local interest in a filter begins with the first grant that is not a relay's, plain or shared,
 * and ends with the last one. Plain interest leaves out shared subscriptions. Returns true if
 * either has begun or ended with this call.
 */
bool router_add(Router *router, const char *filter, VmqAddr sink, const VmqGrant *grant);

/* Returns true if either interest has ended with this call. The grant need not exist. */
bool router_remove(Router *router, const char *filter, VmqAddr sink);

/* Notes for a member of a shared group whether its client is connected. */
void router_set_connected(Router *router, const char *filter, VmqAddr sink, bool is_connected);

/*
 * A sink that is no member keeps the group and its queues alive: it has lost its rights and may get them
 * back, or it is returning messages.
 */
void router_set_suspended(Router *router, const char *filter, VmqAddr sink, bool is_suspended);

/* Ends a group that was left only for messages on their way, if these have arrived. */
void router_prune_group(Router *router, const char *filter);

/* No group ever has this number. */
#define ROUTER_GONE_GROUP UINT32_MAX

/* Whether a shared group has members on this node, connected or not. */
bool router_has_members(Router *router, const char *filter);

/* The same as numbers. A lasting keeper counts as a member that is away. */
VmqMembers router_count_members(Router *router, const char *filter);
uint64_t   router_count_connected_elsewhere(Router *router, const char *filter);

/*
 * `sink` relays to another node, on which the shared group has these members. If there are none,
 * the sink leaves the group. With the name of the `node` it gets a capacity (capacity.h), with NULL none.
 */
void router_set_node(Router *router, const char *filter, VmqAddr sink, VmqMembers members,
                     bool is_durable, const char *node);

/*
 * The number of a shared group, and back to the filter "$share/<group>/<filter>", which the caller
 * frees. Numbers are valid until the group has neither members nor a keeper, and not after a
 * restart. 0 and NULL: there is no such group.
 */
uint32_t router_find_group(Router *router, const char *filter);
char    *router_name_group(Router *router, uint32_t number);

/* `sink` gets every retained message that is published on this node, whatever its filters. */
void router_want_retained(Router *router, VmqAddr sink, bool is_durable, bool is_wanted);

/* The same for every message, also if its topic begins with $. Returns whether that is a change. */
bool router_want_all(Router *router, VmqAddr sink, bool is_durable, bool is_wanted);

/*
 * A set of filters that all have `grant`, which is a relay's. The router owns the set, and only the
 * worker that opened it may change it: with these functions, or with those for marks in hashed.h.
 */
Hashed *router_open_hashed(Router *router, const Match *grant);
void    router_close_hashed(Router *router, Hashed *set);
void    router_add_hashed(Router *router, Hashed *set, HashedFilter filter);
void    router_remove_hashed(Router *router, Hashed *set, HashedFilter filter);
void    router_sweep_hashed(Router *router, Hashed *set);

/* ---- searches ---- */

typedef enum {
	ROUTE_LOCAL_ONLY = 1, /* no relays: for messages that came from another node */
	ROUTE_RETAINED = 2,   /* also the sinks that want all retained messages */
	ROUTE_PLAIN_ONLY = 4, /* no shared groups */
} RouteFlags;

/*
 * Replaces the contents of `out` with one match for each sink that has a plain subscription to
 * `topic`, and with the numbers of the shared groups that have one. The result stays valid until
 * router_generation() changes.
 */
void router_match(Router *router, VmqBytes topic, RouteFlags flags, Matches *out);

/*
 * Groups with members on other nodes may become known after a message was published. Afterwards
 * router_match() finds them, and router_keep_new_groups() leaves out the others: `last_group` is
 * Matches.last_group of the first search. While a sink wants all messages, a group that has ended
 * and begun again is new only for those from in between.
 */
uint32_t router_last_group(const Router *router);
void     router_keep_new_groups(Router *router, uint32_t last_group, Matches *matches);

/*
 * The broker stops, and closes the connections of all clients. From now on connected members of
 * this node are chosen only if a group has no others.
 */
void router_close_members(Router *router);

/*
 * Other nodes may have members, now or later, and the journal keeps messages for these nodes. So
 * from now on each member is chosen with MATCH_DURABLE: if this node dies, one of those gets its
 * messages.
 */
void router_keep_members(Router *router);

/*
 * Replaces the contents of `out` with the match of `sink` for `topic`, if it has one. Leaves out
 * its shared filters and those with No Local.
 */
void router_match_own(Router *router, VmqBytes topic, VmqAddr sink, Matches *out);

/* A number that changes with every change of the router. */
uint32_t router_generation(const Router *router);

/*
 * The number of steps that all searches on this worker have taken: nodes visited, and members
 * chosen. The caller can limit the work in a turn with it, as a search may visit thousands of nodes
 * and find nothing.
 */
uint64_t router_steps(void);

/* ---- local interest ---- */

/* `filter` is a plain one, without "$share/<group>/". */
bool router_has_local_interest(Router *router, const char *filter);
bool router_has_plain_interest(Router *router, const char *filter);

/* Calls `func` for every plain filter with local interest, without holding a lock. */
typedef void (*RouterFilterFunc)(const char *filter, void *data);
void router_foreach_local_interest(Router *router, RouterFilterFunc func, void *data);

unsigned router_count(Router *router); /* all grants: plain, shared and hashed */
