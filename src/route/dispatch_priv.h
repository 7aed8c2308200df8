/* SPDX-License-Identifier: Apache-2.0 */
/* dispatch_priv.h - what the files behind dispatch.h share */
#pragma once

#include "route/router_priv.h"

#include <vibemq/loop.h>

/* Takes this worker's read lock, until unlock(). Returns NULL if there is no such group. */
static inline Group *
lock_group(Router *router, uint32_t number)
{
	brlock_read(router->lock, vmq_worker_here());
	return g_hash_table_lookup(router->groups, GUINT_TO_POINTER(number));
}

static inline void
unlock(Router *router)
{
	brlock_read_done(router->lock, vmq_worker_here());
}

static inline uint64_t
count_members(const Members *members)
{
	return (uint64_t) members->connected.n + members->disconnected.n +
	       members_count_elsewhere(members, true) + members_count_elsewhere(members, false);
}

static inline uint32_t
get_owners_version(const Router *router, const Group *group)
{
	return group->n_changes + router->is_closing;
}
