/* SPDX-License-Identifier: Apache-2.0 */
/* last_member.c - which clients a drain or a rebalance may disconnect, so that shared groups keep a member */
#include "route/last_member.h"

#include "route/choice.h"
#include "route/router_priv.h"
#include "run/worker.h"

/* A node acts only in the first half of its turn. The rest is for the news to arrive, and for clocks that differ. */
#define TURN_MS 1000

/* After such a pause between two requests, the later one belongs to a new drain or rebalance. */
#define PAUSE_MS 5000

/* Whether no other node with connected members comes before this one. */
static bool
is_first_node(const Router *router, const Group *group, const char *own_name)
{
	uint32_t own = choice_hash(vmq_bytes(own_name));

	for (uint32_t i = 0; i < group->members.nodes.n; i++) {
		const Match          *node = grants_at(&group->members.nodes, i);
		const MemberCapacity *capacity =
			choice_find_capacity(router->capacities, node->addr, group->number);

		if (members_count_on(node, true) > 0 && (capacity == NULL || capacity->name < own))
			return false;
	}
	return true;
}

/*
 * Whether the group has another member than the one that is connected here, or has had one. Other
 * nodes report the queue of a durable group as a member that is away, so that count says nothing.
 */
static bool
expects_another(const Group *group)
{
	const Members *members = &group->members;

	return group->has_had_several || members->disconnected.n > 0 ||
	       members_count_elsewhere(members, true) > 0 ||
	       (members_count_elsewhere(members, false) > 0 &&
	        members_find_lasting_keeper(members) == NULL);
}

/* How long the member has to stay for this group. 0: another one stays. */
static int64_t
find_wait_ms(const Router *router, const Group *group, const ReleaseRequest *request)
{
	if (group == NULL || group->members.connected.n > 1 ||
	    grants_find(&group->members.connected, request->session) == NULL)
		return 0;
	if (request->node == NULL || !expects_another(group))
		return ONLY_MEMBER_WAIT_MS;
	if (members_count_elsewhere(&group->members, true) == 0)
		return LAST_MEMBER_WAIT_MS;

	int64_t turn_ms = is_first_node(router, group, request->node) ? 0 : TURN_MS;

	return (request->wall_ms + turn_ms) % (2 * TURN_MS) < TURN_MS / 2 ? 0 : LAST_MEMBER_WAIT_MS;
}

static Group *
get_group(const Router *router, const ReleaseRequest *request, unsigned i)
{
	return g_hash_table_lookup(router->groups, GUINT_TO_POINTER(request->groups[i]));
}

/* With a lock. */
static bool
may_go(Router *router, const ReleaseRequest *request)
{
	int64_t wait_ms = 0;

	for (unsigned i = 0; i < request->n_groups; i++) {
		int64_t for_group_ms = find_wait_ms(router, get_group(router, request, i), request);

		wait_ms = MAX(wait_ms, for_group_ms);
	}
	if (wait_ms == 0) {
		router->last_kept_ms = 0;
		return true;
	}

	int64_t before_ms = atomic_exchange(&router->last_kept_ms, request->now_ms);

	if (before_ms == 0 || request->now_ms - before_ms > PAUSE_MS) {
		router->first_kept_ms = request->now_ms;
		return false;
	}
	return request->now_ms - router->first_kept_ms >= wait_ms;
}

bool
last_member_release(Router *router, const ReleaseRequest *request)
{
	brlock_read(router->lock, vmq_worker_here());
	bool goes = may_go(router, request);

	brlock_read_done(router->lock, vmq_worker_here());
	if (!goes || request->n_groups == 0)
		return goes;

	brlock_write(router->lock);
	goes = may_go(router, request); /* another worker may have been faster */
	for (unsigned i = 0; goes && i < request->n_groups; i++) {
		Group *group = get_group(router, request, i);

		if (group != NULL) {
			members_set_connected(&group->members, request->session, false);
			dispatch_note_change(router, group, request->session, NULL);
		}
	}
	brlock_write_done(router->lock);
	return goes;
}
