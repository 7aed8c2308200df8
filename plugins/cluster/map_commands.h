/* SPDX-License-Identifier: Apache-2.0 */
/*
 * map_commands.h - the command "cluster", and those that begin with "cluster-"
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

void map_commands_add(Cluster *cluster); /* in init() */

/* Returns what "cluster" answers as `survives`, and tells departed.h. The node must have a Member. */
bool map_commands_get_survives(const Cluster *cluster);
