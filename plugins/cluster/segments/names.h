/* SPDX-License-Identifier: Apache-2.0 */
/*
 * names.h - a sorted table from names of segments to eight bits
 *
 * A node has several entries for each segment of the cluster, so an entry takes only 17 bytes. Names are
 * random, and no client chooses them. A table that is all zeros is empty. Pure.
 */
#pragma once

#include <vibemq/segment.h>

#define NAMES_BUCKETS 256

#define NAMES_ANY 0xff /* as a mask; also the bits in a table that is only a set */

typedef struct {
	VmqSegmentName name;
	uint8_t        bits;
} NameEntry;

typedef struct {
	GArray  *buckets[NAMES_BUCKETS]; /* of NameEntry, by the first byte; NULL: empty */
	unsigned n, n_with_bit[8];
} Names;

void     names_clear(Names *names);
void     names_put(Names *names, const void *name, unsigned bits); /* 0 removes it */
unsigned names_get(const Names *names, const void *name);
unsigned names_count(const Names *names, unsigned bit);

/*
 * Moves `cursor` to the next entry with a bit of `mask`. The table may change between calls. A cursor without
 * bits is before the first entry, and so it is again when this returns false.
 */
bool names_next(const Names *names, unsigned mask, NameEntry *cursor);

/* Adds to a set those names of one bucket of `from` that have a bit of `mask`. */
void names_add_bucket(Names *set, const Names *from, unsigned bucket, unsigned mask);
