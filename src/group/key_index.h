/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_index.h - for which owner each of the first jobs in the queue of a keyed group waits
 *
 * With this index a member that has room again finds its oldest job without a search. A `place` counts from the front
 * of the queue. A *pass* visits each owner that had jobs when it began.
 *
 * Owner:   a MemberSelection.   Threads: its worker.
 */
#pragma once

#include "route/job.h"

typedef struct KeyIndex KeyIndex;

KeyIndex *key_index_new(void);
void      key_index_free(KeyIndex *keys);

void key_index_insert(KeyIndex *keys, uint64_t place, KeyOwner owner);
void key_index_remove(KeyIndex *keys, uint64_t place, uint64_t n); /* as far as it has them */

uint64_t key_index_count(const KeyIndex *keys);
unsigned key_index_count_owners(const KeyIndex *keys, KeyOwnerKind kind);

/* The place of the owner's oldest job; key_index_count() if it has none. */
uint64_t key_index_find(const KeyIndex *keys, KeyOwner owner);

void            key_index_begin_pass(KeyIndex *keys);
const KeyOwner *key_index_get_visited(const KeyIndex *keys); /* NULL: the pass is over */
void            key_index_visit_next(KeyIndex *keys);
