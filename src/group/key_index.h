/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_index.h - for which owner each of the first jobs in the queue of a keyed group waits
 *
 * With this index a member that has room again finds its oldest job without a search. A `place` counts from the front
 * of the queue. A *pass* visits each owner that had jobs when it began.
 *
 * Owner:   an Audience.   Threads: its worker.
 */
#pragma once

#include "route/job.h"

typedef struct Skipped Skipped;

Skipped *skipped_new(void);
void     skipped_free(Skipped *skipped);

void skipped_append(Skipped *skipped, KeyOwner owner);
void skipped_remove(Skipped *skipped, uint64_t place, uint64_t n); /* as far as it has them */

uint64_t skipped_count(const Skipped *skipped);
unsigned skipped_count_owners(const Skipped *skipped, KeyOwnerKind kind);

/* The place of the owner's oldest job; skipped_count() if it has none. */
uint64_t skipped_find(const Skipped *skipped, KeyOwner owner);

void            skipped_begin_pass(Skipped *skipped);
const KeyOwner *skipped_get_visited(const Skipped *skipped); /* NULL: the pass is over */
void            skipped_visit_next(Skipped *skipped);
