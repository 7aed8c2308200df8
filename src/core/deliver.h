/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deliver.h - gives a message to every sink that matched
 *
 * Sinks of this worker get it at once. For each other worker it is added to a batch, which is sent
 * at the end of the turn.
 *
 * Threads: any worker.
 */
#pragma once

#include "core/message.h"
#include "route/router.h"

void deliver_send(VmqMsg *msg, const Matches *matches);

/*
 * Delivers `msg` to the next member of a shared group. Returns false if the group has no members,
 * or none on this node with ROUTE_LOCAL_ONLY.
 */
bool deliver_to_member(VmqMsg *msg, uint32_t group, RouteFlags flags);

/*
 * The same for a message that a member of the group had. If there is no other, it counts as
 * dropped.
 */
bool deliver_to_group(VmqMsg *msg, uint32_t group);

/* See vmq_group_deliver_new_if(). `wants` may be NULL. */
void deliver_to_new_groups(VmqMsg *msg, VmqGroupFunc wants, void *data);

/*
 * A shared group has a connected member again, on another node: its keeper gives away the messages
 * that wait. broker.c sets this to a function of src/session.
 */
extern void (*deliver_kept)(const char *group);
