/* SPDX-License-Identifier: Apache-2.0 */
/* queues.h - the command "queues", which lists the largest queues of the cluster */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand queues_commands[];
