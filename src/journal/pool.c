/* SPDX-License-Identifier: Apache-2.0 */
/* pool.c - keeps small objects together, apart from what else is allocated meanwhile */
#include "journal/pool.h"

#include <glib.h>
#include <stdint.h>
#include <string.h>

#define BLOCK_WORDS (32 * 1024)
#define MAX_WORDS   32

typedef union Word {
	union Word *next; /* of a released object */
	uint64_t    alignment;
} Word;

struct Pool {
	GPtrArray *blocks;
	Word      *unused; /* the rest of the last block */
	size_t     n_unused;
	Word      *released[MAX_WORDS + 1]; /* a list for each size */
};

Pool *
pool_new(void)
{
	Pool *pool = g_new0(Pool, 1);

	pool->blocks = g_ptr_array_new_with_free_func(g_free);
	return pool;
}

void
pool_free(Pool *pool)
{
	if (pool == NULL)
		return;
	g_ptr_array_unref(pool->blocks);
	g_free(pool);
}

static size_t
count_words(size_t size)
{
	g_assert(size > 0);
	return (size - 1) / sizeof(Word) + 1;
}

static Word *
take_unused(Pool *pool, size_t n)
{
	if (pool->n_unused < n) {
		pool->n_unused = (size_t) BLOCK_WORDS;
		pool->unused = g_new(Word, pool->n_unused);
		g_ptr_array_add(pool->blocks, pool->unused);
	}
	pool->unused += n;
	pool->n_unused -= n;
	return pool->unused - n;
}

void *
pool_allocate(Pool *pool, size_t size)
{
	size_t n = count_words(size);

	if (pool == NULL || n > MAX_WORDS)
		return g_malloc0(size);

	Word *object = pool->released[n];

	if (object != NULL)
		pool->released[n] = object->next;
	else
		object = take_unused(pool, n);
	return memset(object, 0, size);
}

void
pool_release(Pool *pool, void *object, size_t size)
{
	size_t n = count_words(size);

	if (pool == NULL || n > MAX_WORDS) {
		g_free(object);
		return;
	}
	((Word *) object)->next = pool->released[n];
	pool->released[n] = object;
}
