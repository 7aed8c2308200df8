/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash.h"
#include "unit.h"

#include <vibemq/hash.h>

static uint64_t
hash_of(const char *text, size_t size)
{
	return hash_bytes((VmqBytes){(const uint8_t *) text, size});
}

START_TEST(the_key_does_not_change)
{
	hash_init();
	uint64_t first = hash_key[0], second = hash_key[1];

	ck_assert_uint_ne(first, 0);
	ck_assert_uint_ne(second, 0);
	ck_assert_uint_ne(first, second);
	hash_init();
	ck_assert_uint_eq(hash_key[0], first);
	ck_assert_uint_eq(hash_key[1], second);
}
END_TEST

START_TEST(every_byte_and_the_length_change_the_hash)
{
	char text[40] = {0};

	hash_init();
	for (size_t size = 0; size <= sizeof(text); size++) {
		uint64_t plain = hash_of(text, size);

		ck_assert_uint_eq(hash_of(text, size), plain);
		if (size < sizeof(text))
			ck_assert_uint_ne(hash_of(text, size + 1), plain);
		for (size_t at = 0; at < size; at++) {
			text[at] = 1;
			ck_assert_uint_ne(hash_of(text, size), plain);
			text[at] = 0;
		}
	}
}
END_TEST

START_TEST(numbered_topics_are_spread_evenly_over_a_table)
{
	unsigned counts[64] = {0};

	hash_init();
	for (unsigned i = 0; i < 64 * 1000; i++) {
		g_autofree char *topic = g_strdup_printf("device/%u/state", i);
		uint64_t         hash = hash_of(topic, strlen(topic));

		counts[(hash ^ hash >> 32) % G_N_ELEMENTS(counts)]++;
	}
	/* A thousand each, within ten standard deviations. */
	for (unsigned i = 0; i < G_N_ELEMENTS(counts); i++) {
		ck_assert_uint_gt(counts[i], 680);
		ck_assert_uint_lt(counts[i], 1320);
	}
}
END_TEST

/* g_str_hash() multiplies by 33: 'A' * 33 + 'b' is 'B' * 33 + 'A'. */
START_TEST(strings_that_collide_with_g_str_hash_do_not_collide)
{
	enum { N_BITS = 12 };
	g_autoptr(GHashTable) hashes = g_hash_table_new(NULL, NULL);
	char  text[2 * N_BITS + 1] = {0};
	guint first = 0;

	for (unsigned i = 0; i < 1 << N_BITS; i++) {
		for (unsigned bit = 0; bit < N_BITS; bit++)
			memcpy(text + 2 * bit, i >> bit & 1 ? "Ab" : "BA", 2);
		first = i == 0 ? g_str_hash(text) : first;
		ck_assert_uint_eq(g_str_hash(text), first);
		g_hash_table_add(hashes, GUINT_TO_POINTER(vmq_str_hash(text)));
	}
	/* Among 4,096 numbers of 32 bits, hardly two are equal. */
	ck_assert_uint_gt(g_hash_table_size(hashes), (1 << N_BITS) - 4);
}
END_TEST

START_TEST(strings_and_bytes_have_hash_functions)
{
	g_autoptr(GBytes) bytes = g_bytes_new_static("device/7", 8);
	g_autoptr(GBytes) others = g_bytes_new_static("device/8", 8);

	ck_assert_uint_eq(vmq_str_hash("device/7"), vmq_bytes_hash(bytes));
	ck_assert_uint_ne(vmq_str_hash("device/8"), vmq_bytes_hash(bytes));
	ck_assert_uint_ne(vmq_bytes_hash(others), vmq_bytes_hash(bytes));
}
END_TEST

START_TEST(machines_with_32_bits_have_the_same_hashes)
{
	const uint64_t key[2] = {UINT64_C(0x9e3779b97f4a7c15), UINT64_C(0xd1b54a32d192ed03)};
	uint64_t       a = key[0], b = key[1];

	ck_assert_uint_eq(hash_fold_by_halves(UINT64_MAX, UINT64_MAX), UINT64_MAX);
	ck_assert_uint_eq(hash_fold_by_halves(a, b), UINT64_C(0xd6cb8892a926a943));
	ck_assert_uint_eq(hash_bytes_with(key, (VmqBytes){(const uint8_t *) "devices/7/state", 15}),
	                  UINT64_C(0xb9896e51fb33a157));
	for (unsigned i = 0; i < 1000; i++, a = a * key[1] + 1, b = b * key[0] + i)
		ck_assert(hash_fold_by_halves(a, b) == hash_fold(a, b));
}
END_TEST

UNIT_MAIN("hash", machines_with_32_bits_have_the_same_hashes,
          the_key_does_not_change, every_byte_and_the_length_change_the_hash,
          numbered_topics_are_spread_evenly_over_a_table,
          strings_that_collide_with_g_str_hash_do_not_collide,
          strings_and_bytes_have_hash_functions)
