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

#include "core/message/message.h"
#include "route/dispatch.h"

#include <vibemq/loop.h>

void deliver_send(VmqMsg *msg, const Matches *matches);

/* As vmq_invoke(), but the call follows the messages that this worker has sent to that one. */
void deliver_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop);

/* Whether the client of a will that has waited for a group has published at another node since. Counts it. */
bool deliver_is_late_will(const VmqMsg *msg, bool may_have_moved);

Job deliver_describe(const VmqMsg *msg, JobKind kind);

/*
 * Delivers `msg` to a member or the queue of a shared group. Returns false if the group has no members,
 * or none on this node with ROUTE_LOCAL_ONLY.
 */
bool deliver_to_member(VmqMsg *msg, uint32_t group, RouteFlags flags, JobKind kind);

/*
 * The same for a message that a member of the group had. If there is no other, it counts as
 * dropped, and gets its outcome.
 */
bool deliver_to_group(VmqMsg *msg, uint32_t group);

/* The same, but the caller reports the outcome. */
bool deliver_return(VmqMsg *msg, uint32_t group);

#define DELIVER_NO_MEMBER "its group has no member left"

/* See vmq_group_deliver_new_if(). `wants` may be NULL. */
void deliver_to_new_groups(VmqMsg *msg, VmqGroupFunc wants, void *data);

/* Gets the messages on WAY_TO_QUEUE and WAY_TO_FRONT. src/session sets it. */
extern void (*deliver_to_group_queue)(VmqMsg *msg, VmqAddr group_queue, const VmqGrant *grant,
                                      Way way);
