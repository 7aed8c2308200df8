/* SPDX-License-Identifier: Apache-2.0 */
/* history_commands.h - the commands "timeline" and "charts", which merge all nodes' histories */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand history_commands[];
