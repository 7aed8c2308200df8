/* SPDX-License-Identifier: Apache-2.0 */
/* merge.h - makes one page of the sorted pages of all workers and nodes; see vibemq-control(7) */
#pragma once

#include <vibemq/types.h>

typedef struct Merge Merge;

Merge *merge_new(unsigned count, bool is_reversed);
void   merge_free(Merge *merge); /* accepts NULL */

/* False: the line is no part of a page. */
bool merge_take(Merge *merge, VmqBytes line);

/*
 * Appends the items to the open array at the end of `out`, closes it, and adds the members total and
 * next. Items with the same key stay on one page, since the next page begins behind that key.
 */
void merge_print(const Merge *merge, GString *out);
