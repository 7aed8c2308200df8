/* SPDX-License-Identifier: Apache-2.0 */
/*
 * membership.h - tells other nodes which members of a shared group have rights or limits of their own
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

/* Of the members on this node. NULL: they are all ordinary. */
VMQ_EXPORT GBytes *vmq_group_get_membership(const char *group);

/* Follows vmq_group_set_node(). `membership` may be NULL. */
VMQ_EXPORT void vmq_group_set_membership(VmqAddr sink, const char *group, GBytes *membership);
