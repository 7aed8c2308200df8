/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last_member.h - which clients a drain or a rebalance may disconnect, so that shared groups keep a member
 *
 * A client may go if each of its groups has another connected member. If that member is on another node,
 * the two nodes must not rely on each other in the same moment. So they take turns by the wall clock: the
 * first node of the group, in an order that all know, acts in even seconds, and the others in odd ones.
 *
 * When the node has found nobody else to disconnect for a while, the last members go, too.
 *
 * Threads: any worker.
 */
#pragma once

#include "route/router.h"

/* How long the last member stays, if another may still connect again, and if none is expected. */
#define LAST_MEMBER_WAIT_MS 15000
#define ONLY_MEMBER_WAIT_MS 2000

typedef struct {
	VmqAddr         session;
	const uint32_t *groups; /* their numbers */
	unsigned        n_groups;
	const char     *node; /* the name of this one; NULL: there is no cluster */
	int64_t         now_ms, wall_ms;
} ReleaseRequest;

/*
 * If this returns true, the caller must close the connection. The member counts as disconnected already,
 * so that no other worker relies on it. After false, the caller tries other clients, and asks again later.
 */
bool last_member_release(Router *router, const ReleaseRequest *request);
