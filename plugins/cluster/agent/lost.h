/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lost.h - remembers dead nodes after their failover, so that operators see what is missing
 *
 * A dead member is dropped from the map (store/map.h) when nothing depends on it any more. The map
 * then records it as *lost*, until it returns, an operator removes it, or it is replaced.
 *
 * Map.full_size is the most members that were alive at once. A lost node counts as replaced when
 * the map has that many again. While a node is lost, a member that leaves does not lower full_size;
 * otherwise a member that leaves and rejoins for a restart would look like a replacement.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "agent/placement.h"

/* Returns whether a lost node's disk is in `removed`, the disks that an operator is removing. */
bool lost_has_removal(const Map *map, const GArray *removed);

/* Updates `lost` and `full_size` in `draft`, the next map. Call it once its members are final. */
void lost_update(Map *draft, const Map *map, const Viewpoint *self, const GArray *removed);
