/* SPDX-License-Identifier: Apache-2.0 */
/*
 * names.h - a compact sorted table that maps the name of a segment file to eight flag bits
 *
 * A node has several entries for each segment of the cluster, so an entry is kept to 17 bytes.
 * Names are random, and no client chooses them, so their first byte spreads them evenly over the
 * buckets. A zeroed table is empty.
 */
#pragma once

#include <vibemq/segment.h>

#define NAMES_BUCKETS 256

/* This mask matches every entry. It is also the value to store in a table that is only a set. */
#define NAMES_ANY 0xff

typedef struct {
	VmqSegmentName name;
	uint8_t        bits;
} NameEntry;

typedef struct {
	/* A name's first byte selects its bucket: a sorted array of NameEntry, or NULL if empty. */
	GArray *buckets[NAMES_BUCKETS];

	unsigned n, n_with_bit[8];
} Names;

void names_clear(Names *names);

/* Sets the bits of a name, and adds it if necessary. If `bits` is 0, removes the name. */
void names_put(Names *names, const void *name, unsigned bits);

unsigned names_get(const Names *names, const void *name);
unsigned names_count(const Names *names, unsigned bit);

/*
 * Moves `cursor` to the next entry that has a bit of `mask`. Start with a zeroed cursor. At the end
 * it returns false, and resets the cursor to the start. The table may change between calls.
 */
bool names_next(const Names *names, unsigned mask, NameEntry *cursor);

/* Adds to a set those names of one bucket of `from` that have a bit of `mask`. */
void names_add_bucket(Names *set, const Names *from, unsigned bucket, unsigned mask);
