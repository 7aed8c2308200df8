/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rebalance.h - the command "rebalance", and the internal commands that it runs on each node
 *
 * It disconnects clients from nodes that have more than the average, so that they connect to
 * others.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand rebalance_commands[];
