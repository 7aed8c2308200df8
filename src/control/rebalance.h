/* SPDX-License-Identifier: Apache-2.0 */
/* rebalance.h - the command that disconnects the surplus of full nodes, and its steps on each node */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand rebalance_commands[];
