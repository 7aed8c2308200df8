/* SPDX-License-Identifier: Apache-2.0 */
/*
 * blocks.h - small blocks of memory that a worker frees and soon needs again
 *
 * glibc keeps only seven free blocks of a size at hand, but a turn frees and makes hundreds of
 * messages. So each worker has lists of its own. A block is no larger than malloc() would make it.
 *
 * Threads: any; a block may be freed by another one. Only those that have called blocks_begin()
 *          keep blocks.
 * Memory:  a thread keeps at most BLOCKS_MAX_BYTES. Then it frees all, so that sizes that are out
 *          of use do not stay.
 */
#pragma once

#include <vibemq/types.h>

#ifdef __SANITIZE_ADDRESS__
#	define BLOCK_MAX_BYTES 0 /* the sanitizer must see each free() */
#else
#	define BLOCK_MAX_BYTES 1024
#endif

#define BLOCKS_MAX_BYTES (128 * 1024)

/* malloc() has blocks of 8 bytes plus a multiple of 16. Each multiple has a list. */
#define BLOCK_LIST(size)  (((size) + 7) / 16)
#define BLOCK_BYTES(list) ((list) *16 + 8)

typedef struct {
	void  *first[BLOCK_LIST(BLOCK_MAX_BYTES) + 1]; /* a free block begins with the next one */
	size_t room;                                   /* the bytes that can still be kept */
	bool   is_used;
} Blocks;

extern _Thread_local Blocks blocks_here_;

void blocks_begin(void);
void blocks_end(void); /* frees what the thread has kept */

/* For block_free(): frees the block, and all others if there was no room for it. */
void blocks_spill(void *block, size_t size);

static inline void *
block_new(size_t size)
{
	if (size > BLOCK_MAX_BYTES)
		return g_malloc(size);

	size_t list = BLOCK_LIST(size);
	void **block = blocks_here_.first[list];

	if (block == NULL)
		return g_malloc(BLOCK_BYTES(list));
	blocks_here_.first[list] = *block;
	blocks_here_.room += BLOCK_BYTES(list);
	return block;
}

/* `size` is at most that of block_new(). The block may be NULL. */
static inline void
block_free(void *block, size_t size)
{
	size_t list = BLOCK_LIST(size);

	if (block == NULL)
		return;
	if (size > BLOCK_MAX_BYTES || BLOCK_BYTES(list) > blocks_here_.room) {
		blocks_spill(block, size);
		return;
	}
	*(void **) block = blocks_here_.first[list];
	blocks_here_.first[list] = block;
	blocks_here_.room -= BLOCK_BYTES(list);
}
