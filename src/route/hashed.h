/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hashed.h - a set of plain filters, of which only hashes are kept
 *
 * Many filters have the same *shape*: the number of levels, and the places of "+" and "#". To find
 * out whether a filter of the set matches a topic, the topic is hashed once for each shape, without
 * the levels for which the shape has wildcards.
 *
 * Hashes have 64 bits and a secret key. A topic that collides with a filter matches in vain. Two
 * filters that collide are taken for one: among a million, that has a chance of 1 in 37 million.
 *
 * Each filter has a mark, so that a new list can replace the set while it is in use: clear all
 * marks, mark or add the filters of the list, and sweep.
 *
 * Threads: one thread changes the set, and keeps out readers meanwhile. Readers do not see marks.
 * Memory:  12 to 24 bytes for a filter while the set grows.
 */
#pragma once

#include <vibemq/types.h>

#define HASHED_MAX_SHAPES 16
#define HASHED_MAX_LEVELS 24 /* without "#" */

typedef struct Hashed Hashed;

typedef struct {
	uint64_t hash; /* never 0 */
	uint32_t shape;
} HashedFilter;

typedef struct {
	uint64_t levels[HASHED_MAX_LEVELS]; /* the hashes of the first ones */
	unsigned n;                         /* all levels, or HASHED_MAX_LEVELS + 1 */
	bool     is_special;                /* it begins with "$" */
} HashedTopic;

bool hashed_read_filter(const char *text, HashedFilter *filter); /* false: too many levels */
void hashed_read_topic(VmqBytes text, HashedTopic *topic);

Hashed *hashed_new(void);
void    hashed_free(Hashed *set); /* accepts NULL */

size_t hashed_count(const Hashed *set);
bool   hashed_has(const Hashed *set, HashedFilter filter);
bool   hashed_matches(const Hashed *set, const HashedTopic *topic);

/* False if the filter would add a shape to HASHED_MAX_SHAPES others. */
bool hashed_has_room(const Hashed *set, HashedFilter filter);

void hashed_add(Hashed *set, HashedFilter filter);    /* it is new, and has room; it gets a mark */
void hashed_remove(Hashed *set, HashedFilter filter); /* it is in the set */

void hashed_clear_marks(Hashed *set);
bool hashed_mark(Hashed *set, HashedFilter filter); /* false: it is not in the set */
bool hashed_is_all_marked(const Hashed *set);
void hashed_sweep(Hashed *set); /* removes the filters without a mark */
