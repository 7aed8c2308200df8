/* SPDX-License-Identifier: Apache-2.0 */
/*
 * membership.h - tells other nodes which members of a shared group have rights or limits of their own,
 * and which jobs have come back from members
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/message.h>

/* Of the members on this node. NULL: they are all ordinary. */
VMQ_EXPORT GBytes *vmq_group_get_membership(const char *group);

/* Follows vmq_group_set_node(). `membership` may be NULL. */
VMQ_EXPORT void vmq_group_set_membership(VmqAddr sink, const char *group, GBytes *membership);

/* The highest Maximum Packet Size of the connected members on this node. 0: one of them has no limit. */
VMQ_EXPORT uint32_t vmq_group_get_max_packet(const char *group);

/* The same for the node to which `sink` relays. It follows vmq_group_set_node(). */
VMQ_EXPORT void vmq_group_set_max_packet(VmqAddr sink, const char *group, uint32_t limit);

/* Whether the session has had a shared subscription. Call it on the session's worker. */
VMQ_EXPORT bool vmq_session_is_member(VmqAddr session);

/* How often a job has come back from members, and how long it waits, as one number; 0: never. `group` is its name. */
VMQ_EXPORT uint64_t vmq_group_get_returns(const char *group, const VmqMsg *msg);
VMQ_EXPORT void     vmq_group_set_returns(const char *group, VmqMsg *msg, uint64_t packed);

/* The same for the next draft with a group that this worker publishes. Call it with 0 afterwards. */
VMQ_EXPORT void vmq_group_set_draft_returns(uint64_t packed);

/* Whether the group has connected members on this node, and all of them have a burst to read first. */
VMQ_EXPORT bool vmq_group_is_behind(const char *group);

/* Returns whether the group keeps its jobs in order: it is keyed, or has at most one connected member in a cluster. */
VMQ_EXPORT bool vmq_group_is_merged(const char *group);

/*
 * The group's queue is about to move to another node, and gives out no more jobs here. Returns
 * whether all jobs that it has given to other nodes have reached the sinks of these nodes.
 */
VMQ_EXPORT bool vmq_group_pause(const char *group);
