/* SPDX-License-Identifier: Apache-2.0 */
/*
 * former_members.h - the members that a durable group remembers
 *
 * Such a group keeps jobs for members whose sessions have ended, so it needs their names to know their rights and
 * limits. The list is that of membership_pack(), or NULL while it is empty. The journal has it with the group's queue.
 *
 * Threads: any worker.
 */
#pragma once

#include "route/membership.h"

void former_members_add(GBytes **list, const MembershipEntry *member);
void former_members_merge(GBytes **list, VmqBytes other);

VmqBytes former_members_get_bytes(GBytes *list);
