/* SPDX-License-Identifier: Apache-2.0 */
#include "core/common/registry.h"
#include "core_fixture.h"
#include "unit.h"

#define N_VERSIONS 6

static bool
merge(const VmqEntry *entry)
{
	g_autoptr(GByteArray) packed = g_byte_array_new();

	vmq_registry_pack(entry, packed);
	return vmq_registry_merge((VmqBytes){packed->data, packed->len});
}

/* Returns the checksum of a new node that has got these versions of the key "k". */
static uint64_t
merge_all(const VmqEntry *versions, GRand *random)
{
	unsigned first = (unsigned) g_rand_int_range(random, 0, N_VERSIONS);
	unsigned step = g_rand_boolean(random) ? 1 : N_VERSIONS - 1;
	uint64_t sum;

	fixture_start(1);
	for (unsigned i = 0; i < N_VERSIONS; i++)
		ck_assert(merge(&versions[(first + i * step) % N_VERSIONS]));
	sum = vmq_registry_get_sums()[vmq_registry_get_part(versions)];
	fixture_process_mail();
	fixture_stop();
	return sum;
}

START_TEST(nodes_keep_the_same_version_in_whatever_order_they_come)
{
	static const char *const values[] = {NULL, "", "a", "b"};
	g_autoptr(GRand) random = g_rand_new_with_seed(1);

	for (unsigned round = 0; round < 100; round++) {
		VmqEntry versions[N_VERSIONS];

		for (unsigned i = 0; i < N_VERSIONS; i++)
			versions[i] =
				(VmqEntry){.key = "k",
			                   .value = values[g_rand_int_range(random, 0, 4)],
			                   .added = (VmqStamp) g_rand_int_range(random, 1, 3),
			                   .stamp = (VmqStamp) g_rand_int_range(random, 3, 5)};

		uint64_t sum = merge_all(versions, random);

		ck_assert_uint_eq(merge_all(versions, random), sum);
	}
}
END_TEST

START_TEST(a_change_here_wins_over_a_clock_that_is_ahead)
{
	VmqEntry ahead = {.key = "k", .value = "a", .added = UINT64_C(1) << 59};

	ahead.stamp = ahead.added;
	fixture_start(1);
	ck_assert(!vmq_registry_add("k", "early", 0, NULL));
	registry_open();
	ck_assert(merge(&ahead));
	ck_assert(vmq_registry_add("k", "b", INT64_MAX, NULL));
	ck_assert(merge(&ahead));
	ck_assert_str_eq(vmq_registry_find("", "k")->value, "b");
	ck_assert_int_eq(vmq_registry_find("", "k")->forget_ms, 0); /* it keeps "a" out for ever */
	fixture_process_mail();
	fixture_stop();
}
END_TEST

START_TEST(entries_that_are_wrong_or_forgotten_are_left_out)
{
	fixture_start(1);
	ck_assert(!merge(&(VmqEntry){.key = "", .stamp = 1}));
	ck_assert(!merge(&(VmqEntry){.key = "k"}));
	ck_assert(!merge(&(VmqEntry){.key = "k", .value = "\xff", .stamp = 1}));
	ck_assert(!merge(&(VmqEntry){.key = "k", .stamp = UINT64_MAX}));
	ck_assert(!vmq_registry_merge(vmq_bytes("\x12")));
	ck_assert(merge(&(VmqEntry){.key = "k", .value = "a", .stamp = 1, .forget_ms = 1}));
	ck_assert_uint_eq(registry_count(), 0);
	fixture_stop();
}
END_TEST

START_TEST(a_loop_goes_on_after_entries_were_replaced_or_added)
{
	g_autoptr(GString) seen = g_string_new(NULL);

	fixture_start(1);
	for (const char *key = "a\0c\0d\0"; *key != '\0'; key += 2)
		ck_assert(merge(&(VmqEntry){.key = key, .value = "old", .stamp = 1}));
	for (const VmqEntry *entry = vmq_registry_next("", NULL); entry != NULL;
	     entry = vmq_registry_next("", entry->key)) {
		g_string_append(seen, entry->key);
		if (g_str_equal(entry->key, "a"))
			ck_assert(merge(&(VmqEntry){.key = "b", .value = "new", .stamp = 2}));
		if (g_str_equal(entry->key, "c"))
			ck_assert(merge(&(VmqEntry){.key = "c", .value = "new", .stamp = 2}));
	}
	ck_assert_str_eq(seen->str, "abcd");
	fixture_process_mail();
	fixture_stop();
}
END_TEST

UNIT_MAIN("registry", nodes_keep_the_same_version_in_whatever_order_they_come,
          a_change_here_wins_over_a_clock_that_is_ahead,
          entries_that_are_wrong_or_forgotten_are_left_out,
          a_loop_goes_on_after_entries_were_replaced_or_added)
