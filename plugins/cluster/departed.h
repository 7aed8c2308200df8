/* SPDX-License-Identifier: Apache-2.0 */
/*
 * departed.h - warns while the cluster lacks failover because nodes have left it
 *
 * A node that stops cleanly is dropped from the cluster map, and the cluster stays healthy. So each
 * node remembers the members with which the cluster last survived the loss of a node. One of these
 * that the map no longer knows has *departed*, until it returns, is replaced, or is removed.
 *
 * Nothing is stored. A node that starts asks the others, so only a stop of all nodes forgets it.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"
#include "store/map.h"

void departed_start(Cluster *cluster); /* in init() */
void departed_stop(void);

/* Call it regularly, with the current map and whether the cluster survives the loss of a node. */
void departed_update(const Cluster *cluster, const Map *map, bool survives);

bool departed_has(const Map *map, const char *name);

/* Makes all nodes forget these names, which end with NULL. That is under way while the second function returns true. */
void departed_remove(char **names);
bool departed_is_removing(void);
