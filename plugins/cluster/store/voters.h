/* SPDX-License-Identifier: Apache-2.0 */
/*
 * voters.h - which members vote in the built-in store
 *
 * Up to five vote: an odd number, or both of two that are alike. If any member has a disk, those that
 * have are a majority. A death does not lower their number: a dead voter stays until a live member can
 * take its place. A member that leaves does lower it, and then dead voters go first. Most of those who
 * are chosen are always alive; otherwise the voters stay as they are. They are spread over the zones.
 *
 * When a stop leaves two voters, the disk that has left stays their *tiebreaker*: if it returns, it is a
 * quorum with either of them. Nothing waits for it or counts on it, as it may be gone for good. Earlier
 * versions need both voters, which is a majority of the three, too.
 *
 * Any choice is safe, as each version of the map has voters of its own. Pure.
 */
#pragma once

#include "store/map.h"

#define VOTERS_MAX 5

/* Both arrays have an entry for each member. Returns whether `votes` differs from the map. */
bool voters_choose(const Map *map, const bool *is_alive, bool *votes);

unsigned voters_count(const Map *map);

/* Map.tiebreaker if it counts, which needs exactly two other voters; else 0. */
uint64_t voters_get_tiebreaker(const Map *map);

/* Completes the draft that follows `map`, when its voters are final. */
void voters_update_tiebreaker(Map *draft, const Map *map);

/* Whether the voters other than this disk are a majority. `n_voters` is from voters_count(). */
bool voters_can_spare(const Map *map, unsigned n_voters, uint64_t disk);
