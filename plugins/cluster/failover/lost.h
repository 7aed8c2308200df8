/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lost.h - the map remembers dead members on which nothing depends any more, for operators
 *
 * Such a node is *lost* until it is back, removed or replaced. It is replaced when the map has
 * Map.full_size members again: the most that were alive together. That number falls with the members
 * only while none is lost, so a node that restarts replaces nobody. Pure.
 */
#pragma once

#include "failover/placement.h"

/* Whether a lost node is among the disks that an operator removes. */
bool lost_has_removal(const Map *map, const GArray *removed);

/* Completes the draft that follows `map`, when its members are final. */
void lost_update(Map *draft, const Map *map, const Viewpoint *self, const GArray *removed);
