/* SPDX-License-Identifier: Apache-2.0 */
/* groups.h - the command groups: shared groups, their members and their backlogs */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand groups_commands[];

/* Whether this node knows a group of this name, "$share/NAME/FILTER". */
bool groups_have(const char *name);

/*
 * Removes a shared group from the calling worker thread: offline members lose their subscription,
 * and the group's queue is deleted. If any member is connected, it writes an error to `answer`
 * instead. Set *position to 0, and call it again as long as it returns VMQ_ANSWER_MORE.
 */
VmqAnswerState groups_end(const char *name, VmqAnswer *answer, uint64_t *position);
