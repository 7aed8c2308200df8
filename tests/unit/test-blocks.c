/* SPDX-License-Identifier: Apache-2.0 */
#include "base/blocks.h"
#include "unit.h"

#include <malloc.h>
#include <string.h>

static size_t
count_kept_bytes(void)
{
	size_t bytes = 0;

	for (size_t list = 0; list < G_N_ELEMENTS(blocks_here_.first); list++)
		for (void **block = blocks_here_.first[list]; block != NULL; block = *block)
			bytes += BLOCK_BYTES(list);
	return bytes;
}

START_TEST(a_block_has_its_size_even_if_it_was_freed_with_a_smaller_one)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(1);
	struct {
		uint8_t *data;
		size_t   size;
	} blocks[500] = {0};

	blocks_begin();
	for (unsigned n = 0; n < 20000; n++) {
		unsigned i = (unsigned) g_rand_int_range(dice, 0, G_N_ELEMENTS(blocks));
		size_t   size = blocks[i].size;

		ck_assert(size == 0 || (blocks[i].data[0] == (uint8_t) i &&
		                        blocks[i].data[size - 1] == (uint8_t) i));
		block_free(blocks[i].data, size > 40 && n % 2 == 0 ? size - 40 : size);
		size = blocks[i].size = (size_t) g_rand_int_range(dice, 1, 1200);
		blocks[i].data = memset(block_new(size), (uint8_t) i, size);
		ck_assert_uint_ge(malloc_usable_size(blocks[i].data), size);
	}
	for (unsigned i = 0; i < G_N_ELEMENTS(blocks); i++)
		block_free(blocks[i].data, blocks[i].size);
	blocks_end();
}
END_TEST

START_TEST(a_thread_keeps_little_and_only_between_begin_and_end)
{
	static void *blocks[2000];

	block_free(block_new(200), 200);
	ck_assert_uint_eq(count_kept_bytes(), 0);
	blocks_begin();
	block_free(block_new(200), 200);
	ck_assert_uint_eq(count_kept_bytes(), BLOCK_MAX_BYTES > 0 ? 200 : 0);
	for (unsigned i = 0; i < G_N_ELEMENTS(blocks); i++)
		blocks[i] = block_new(200);
	ck_assert_uint_eq(count_kept_bytes(), 0);
	for (unsigned i = 0; i < G_N_ELEMENTS(blocks); i++) {
		block_free(blocks[i], 200);
		ck_assert_uint_le(count_kept_bytes(), BLOCKS_MAX_BYTES);
	}
	blocks_end();
	ck_assert_uint_eq(count_kept_bytes(), 0);
}
END_TEST

UNIT_MAIN("blocks", a_block_has_its_size_even_if_it_was_freed_with_a_smaller_one,
          a_thread_keeps_little_and_only_between_begin_and_end)
