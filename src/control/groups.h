/* SPDX-License-Identifier: Apache-2.0 */
/* groups.h - the command groups: shared groups, their members and their backlogs */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand groups_commands[];
