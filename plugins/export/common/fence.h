/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fence.h - the topic filter of the target `republish`, which every republished topic must match
 *
 * Each + of that filter stands for the level that the input has at the same position. So a message
 * stays within its tenant's topics, whatever its payload says.
 */
#pragma once

#include "common/driver.h"

/*
 * Appends the filter to `out`, with the input's levels in place of each +. Returns false if the
 * input has too few levels.
 */
bool fence_fill(GString *out, const char *filter, VmqBytes input);

/*
 * `all` has the Settings of all exports. If the messages that the export at `index` republishes can
 * come back to it, returns the names on that way, such as "a -> b -> a". Otherwise returns NULL.
 */
char *fence_find_loop(const GPtrArray *all, unsigned index);

/* Returns the position, from 1 on, of a + at which no filter of `topics` has a wildcard, or 0. */
unsigned fence_find_fixed_level(const Settings *settings);

/*
 * The filter chat/# also matches its parent, chat. Returns whether the export reads that parent.
 * It then has `publishes_below`, and a result on the parent becomes a dead letter.
 */
bool fence_reads_parent(const Settings *settings);
