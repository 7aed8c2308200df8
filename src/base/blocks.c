/* SPDX-License-Identifier: Apache-2.0 */
/* blocks.c - small blocks of memory that a worker frees and soon needs again */
#include "base/blocks.h"

_Thread_local Blocks blocks_here_;

void
blocks_begin(void)
{
	blocks_end();
	blocks_here_.is_used = true;
	blocks_here_.room = BLOCKS_MAX_BYTES;
}

void
blocks_end(void)
{
	for (size_t i = 0; i < G_N_ELEMENTS(blocks_here_.first); i++)
		for (void **block; (block = blocks_here_.first[i]) != NULL; g_free(block))
			blocks_here_.first[i] = *block;
	blocks_here_ = (Blocks){0};
}

void
blocks_spill(void *block, size_t size)
{
	g_free(block);
	if (size <= BLOCK_MAX_BYTES && blocks_here_.is_used)
		blocks_begin();
}
