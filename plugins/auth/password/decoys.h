/* SPDX-License-Identifier: Apache-2.0 */
/*
 * decoys.h - one password hash for each algorithm and cost that users have
 *
 * A refusal verifies all of them, with the user's own hash in place of the one that costs the same. So
 * its time tells neither whether the user exists nor which kind of hash it has.
 *
 * Threads: one may add while others read.
 */
#pragma once

#include <stdatomic.h>
#include <vibemq/types.h>

#define DECOYS_MAX 8u /* bounds the work of a refusal; further kinds are left out */

/* Zero-initialised, it is empty. */
typedef struct {
	char       *hashes[DECOYS_MAX]; /* in the order in which they were added */
	atomic_uint n;
} Decoys;

/* Copies a hash of a known kind, unless there is one that costs the same. */
void decoys_add(Decoys *decoys, const char *hash);
void decoys_add_all(Decoys *decoys, const Decoys *others);
void decoys_clear(Decoys *decoys);
