/* SPDX-License-Identifier: Apache-2.0 */
/* release.c - asks the shared groups of a session whether a drain or a rebalance may disconnect its client */
#include "session/groups/release.h"

#include "base/clock.h"
#include "route/last_member.h"
#include "run/worker.h"
#include "session/session_priv.h"

#define STEPS_PER_GROUP 4

bool
session_release_from_groups(const Session *session)
{
	g_autoptr(GArray) groups = g_array_new(FALSE, FALSE, sizeof(uint32_t));
	GTreeNode *node =
		session->filters != NULL ? g_tree_lower_bound(session->filters, "$share/") : NULL;

	for (; node != NULL && g_str_has_prefix(g_tree_node_key(node), "$share/");
	     node = g_tree_node_next(node)) {
		uint32_t number = router_find_group(core.router, g_tree_node_key(node));

		g_array_append_val(groups, number);
	}
	worker_take_steps(worker_here(), groups->len * STEPS_PER_GROUP);
	return last_member_release(core.router,
	                           &(ReleaseRequest){.session = session->addr,
	                                             .groups = (const uint32_t *) groups->data,
	                                             .n_groups = groups->len,
	                                             .node = core.node_id,
	                                             .now_ms = vmq_now_ms(),
	                                             .wall_ms = clock_wall_ms()});
}
