/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roster.h - tells other nodes which members of a shared group have rights or limits of their own
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

/* Of the members on this node. NULL: they are all ordinary. */
VMQ_EXPORT GBytes *vmq_group_get_roster(const char *group);

/* Follows vmq_group_set_node(). `roster` may be NULL. */
VMQ_EXPORT void vmq_group_set_roster(VmqAddr sink, const char *group, GBytes *roster);
