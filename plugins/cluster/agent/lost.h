/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lost.h - remembers dead nodes after their failover, so that operators see what is missing
 *
 * A dead member is dropped from the map (store/map.h) when nothing depends on it any more. The map
 * then records it as *lost*, until it returns, an operator removes it, or it is replaced.
 *
 * It counts as replaced when the map has Map.full_size members again: the most that were alive at
 * once. A member that leaves lowers that number only while no node is lost. So a node that merely
 * restarts is not mistaken for a replacement.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "agent/placement.h"

/* Returns whether `removed`, the disks that an operator removes, includes that of a lost node. */
bool lost_has_removal(const Map *map, const GArray *removed);

/*
 * Updates the lost nodes and `full_size` in `draft`, the proposed next version of `map`. Call it
 * after all changes of the draft's members.
 */
void lost_update(Map *draft, const Map *map, const Viewpoint *self, const GArray *removed);
