/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.h - a keyed hash function
 *
 * The key is random and made before main() starts, so that a client cannot choose topics whose
 * hashes collide. The function multiplies and folds eight bytes at a time, like wyhash.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#include <string.h>

extern uint64_t hash_key[2];

void hash_init(void) __attribute__((constructor));

/* hash_fold() for machines with 32 bits. Nodes compare hashes, so its values are the same. */
static inline uint64_t
hash_fold_by_halves(uint64_t a, uint64_t b)
{
	uint64_t a_low = (uint32_t) a, a_high = a >> 32;
	uint64_t b_low = (uint32_t) b, b_high = b >> 32;
	uint64_t first = a_high * b_low + (a_low * b_low >> 32);
	uint64_t second = a_low * b_high + (uint32_t) first;

	return a * b ^ (a_high * b_high + (first >> 32) + (second >> 32));
}

static inline uint64_t
hash_fold(uint64_t a, uint64_t b)
{
#ifdef __SIZEOF_INT128__
	__uint128_t product = (__uint128_t) a * b;

	return (uint64_t) product ^ (uint64_t) (product >> 64);
#else
	return hash_fold_by_halves(a, b);
#endif
}

/* With another key, for example one that is the same on all nodes. */
static inline uint64_t
hash_bytes_with(const uint64_t key[2], VmqBytes bytes)
{
	const uint8_t *data = bytes.data;
	size_t         left = bytes.size;
	uint64_t       hash = key[0] ^ left;
	uint64_t       word;

	for (; left >= 8; data += 8, left -= 8) {
		memcpy(&word, data, 8);
		hash = hash_fold(hash ^ GUINT64_FROM_LE(word), key[1]);
	}
	if (left > 0 && bytes.size > 8) { /* the rest is the upper part of the last eight bytes */
		memcpy(&word, data + left - 8, 8);
		return hash_fold(hash ^ GUINT64_FROM_LE(word) >> (64 - 8 * left), key[1]);
	}
	word = 0;
	for (; left > 0; left--)
		word = word << 8 | data[left - 1];
	return hash_fold(hash ^ word, key[1]);
}

static inline uint64_t
hash_bytes(VmqBytes bytes)
{
	return hash_bytes_with(hash_key, bytes);
}
