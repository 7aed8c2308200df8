/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.h - keeps small objects together, apart from what else is allocated meanwhile
 *
 * Their blocks are freed with the pool, as whole pages that the kernel can take back. Until then the
 * place of a freed object only serves another one of its size.
 *
 * Each function accepts NULL as the pool, and then uses the heap.
 *
 * Threads: one at a time.
 */
#pragma once

#include <stddef.h>

typedef struct Pool Pool;

Pool *pool_new(void);
void  pool_free(Pool *pool); /* release all objects first: large ones are on the heap */

void *pool_allocate(Pool *pool, size_t size);              /* zeroed, and aligned for uint64_t */
void  pool_release(Pool *pool, void *object, size_t size); /* with the same size */
