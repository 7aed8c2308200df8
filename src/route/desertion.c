/* SPDX-License-Identifier: Apache-2.0 */
/* desertion.c - notices that a shared group which had jobs has lost its last member in the cluster */
#include "route/desertion.h"

#include "route/choice.h"
#include "route/router_priv.h"

#include <vibemq/loop.h>

/* One change of the router concerns at most one group. */
static _Thread_local struct {
	char    *group; /* NULL: none */
	uint64_t member_ms;
} unreported;

void
desertions_watch(Router *router, DesertionFunc func)
{
	router->on_desertion = func;
}

static bool
is_reported_elsewhere(const Router *router, const Group *group, VmqAddr last)
{
	const MemberCapacity *node = choice_find_capacity(router->capacities, last, group->number);

	return node != NULL && node->has_had_jobs && group->presence.has_connected &&
	       vmq_now_ms() - group->presence.left_here_ms > GROUP_NEWS_MS;
}

void
desertion_note_change(Router *router, Group *group, VmqAddr sink)
{
	GroupPresence *presence = &group->presence;
	VmqMembers     here = members_count(&group->members);
	bool           has_member_here = here.n_connected + here.n_away > 0;

	if (presence->has_member_here && !has_member_here)
		presence->left_here_ms = vmq_now_ms();
	if (has_member_here || group->members.nodes.n > 0) {
		if (presence->state != GROUP_HAS_MEMBERS)
			presence->began_ms = vmq_now_ms();
		presence->state = GROUP_HAS_MEMBERS;
	} else if (presence->state == GROUP_HAS_MEMBERS) {
		bool had_jobs =
			atomic_exchange(&presence->has_had_jobs, false) || group->n_waiting > 0;

		presence->state = had_jobs && !is_reported_elsewhere(router, group, sink)
		                          ? GROUP_TO_REPORT
		                          : GROUP_NO_MEMBER;
	}
	presence->has_member_here = has_member_here;
	presence->has_connected =
		here.n_connected + members_count_elsewhere(&group->members, true) > 0;
	if (presence->state != GROUP_TO_REPORT || group->members.suspended.n > 0)
		return;
	presence->state = GROUP_NO_MEMBER;
	g_assert(unreported.group == NULL);
	unreported.group = g_strdup(group->text);
	unreported.member_ms = (uint64_t) (vmq_now_ms() - presence->began_ms) * group->most_members;
}

/* A node that gives its sessions away, or forgets its peers, says nothing about the cluster. */
void
desertion_report(Router *router)
{
	g_autofree char *group = g_steal_pointer(&unreported.group);
	DesertionFunc    func = router->on_desertion;

	if (group != NULL && func != NULL && !router->is_closed)
		func(group, unreported.member_ms);
}

void
desertion_note_end(Router *router, const Group *group)
{
	EndedGroup *place = &router->ended[router->n_ended++ % N_ENDED_GROUPS];

	g_free(place->text);
	*place = (EndedGroup){group->number, g_strdup(group->text)};
}

char *
desertions_name_ended_group(Router *router, uint32_t number)
{
	char *text = NULL;

	brlock_read(router->lock, vmq_worker_here());
	if (!g_hash_table_contains(router->groups, GUINT_TO_POINTER(number)))
		for (unsigned i = 0; text == NULL && i < N_ENDED_GROUPS; i++)
			if (router->ended[i].number == number)
				text = g_strdup(router->ended[i].text);
	brlock_read_done(router->lock, vmq_worker_here());
	return text;
}
