/* SPDX-License-Identifier: Apache-2.0 */
/* history_commands.h - the commands "timeline" and "charts", which merge what all nodes remember */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand history_commands[];
