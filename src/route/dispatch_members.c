/* SPDX-License-Identifier: Apache-2.0 */
/* dispatch_members.c - describes and counts the members of a shared group, for its queue */
#include "route/dispatch.h"

#include "route/dispatch_priv.h"

static void
change_membership(Router *router, uint32_t number, VmqAddr sink, const MembershipEntry *entry,
                  VmqBytes list)
{
	if (entry == NULL && list.size == 0 &&
	    dispatch_take_census(router, number).membership_version == 0)
		return;
	brlock_write(router->lock);
	Group *group = g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));

	if (group != NULL) {
		membership_set_session(&group->membership, sink, entry);
		membership_set_list(&group->membership, sink, list);
		dispatch_note_change(router, group, sink, NULL);
	}
	brlock_write_done(router->lock);
}

void
dispatch_describe_member(Router *router, uint32_t number, VmqAddr session,
                         const MembershipEntry *entry)
{
	change_membership(router, number, session, entry, (VmqBytes){0});
}

void
dispatch_describe_others(Router *router, uint32_t number, VmqAddr sink, VmqBytes list)
{
	change_membership(router, number, sink, NULL, list);
}

GPtrArray *
dispatch_list_members(Router *router, uint32_t number, bool elsewhere)
{
	const Group *group = lock_group(router, number);
	GPtrArray   *list = group != NULL
	                            ? membership_list(&group->membership, &group->members, elsewhere)
	                            : g_ptr_array_new();

	unlock(router);
	return list;
}

GroupCensus
dispatch_take_census(Router *router, uint32_t number)
{
	const Group *group = lock_group(router, number);
	GroupCensus  census = {0};

	if (group != NULL) {
		const Members *members = &group->members;

		census.has_members =
			count_members(members) > 0 || members_find_lasting_keeper(members) != NULL;
		census.has_connected =
			members->connected.n + members_count_elsewhere(members, true) > 0;
		census.is_lasting = members_find_lasting_keeper(members) != NULL;
		census.has_several = group->n_connected > 1;
		census.n_connected_here = members->connected.n;
		census.owners_version = get_owners_version(router, group);
		census.n_suspended = members->suspended.n;
		census.most_members = group->most_members;
		census.is_paused = group->is_paused;
		census.settled_ms = group->settled_ms;
		census.has_older = group->n_older > 0;
		census.n_jobs = group->n_waiting;
		census.has_jobs = group->n_waiting > 0;
		census.membership_version = group->membership.version;
	}
	unlock(router);
	return census;
}
