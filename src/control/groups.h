/* SPDX-License-Identifier: Apache-2.0 */
/* groups.h - the command groups: shared groups, their members and their backlogs */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand groups_commands[];

/* Whether this node knows a group of this name, "$share/NAME/FILTER". */
bool groups_have(const char *name);

/*
 * This worker's part of ending a group: absent members lose their subscription, and the queue ends.
 * The answer has an error if a member is connected. *position is 0 at first.
 */
VmqAnswerState groups_end(const char *name, VmqAnswer *answer, uint64_t *position);
