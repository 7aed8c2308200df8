/* SPDX-License-Identifier: Apache-2.0 */
#include "session/received.h"
#include "unit.h"

START_TEST(an_identifier_is_there_until_it_is_released)
{
	Received set = {0};

	ck_assert(!received_has(&set, 1));
	ck_assert(!received_remove(&set, 1));
	received_add(&set, 1, 0);
	received_add(&set, 65535, 0);
	ck_assert(received_has(&set, 1));
	ck_assert(received_has(&set, 65535));
	ck_assert(!received_has(&set, 2));
	ck_assert(received_remove(&set, 1));
	ck_assert(!received_has(&set, 1));
	ck_assert(!received_remove(&set, 1));
	ck_assert(received_remove(&set, 65535));
	ck_assert_ptr_null(set.ids);
}
END_TEST

START_TEST(a_set_has_the_same_identifiers_as_a_table)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(4);
	static bool table[200];
	Received    set = {0};
	unsigned    n = 0;

	for (unsigned i = 0; i < 50000; i++) {
		uint16_t id = (uint16_t) g_rand_int_range(dice, 0, G_N_ELEMENTS(table));

		ck_assert(received_has(&set, id) == table[id]);
		if (!table[id])
			received_add(&set, id, 0);
		else
			ck_assert(received_remove(&set, id));
		table[id] = !table[id];
		n += table[id] ? 1u : -1u;
		ck_assert_uint_eq(set.n, n);
	}
	received_clear(&set);
	ck_assert_uint_eq(set.n, 0);
}
END_TEST

/* They are multiples of 256, so they share chains. The set grows and shrinks meanwhile. */
START_TEST(identifiers_that_collide_keep_their_digests)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(5);
	uint32_t digests[256] = {0};
	Received set = {0};

	for (uint32_t i = 1; i < 20000; i++) {
		unsigned k = (unsigned) g_rand_int_range(dice, 0, G_N_ELEMENTS(digests));
		uint16_t id = (uint16_t) (k * 256);

		ck_assert_uint_eq(received_get_digest(&set, id), digests[k]);
		if (i / 2000 % 2 == 0)
			received_add(&set, id, i);
		else
			ck_assert(received_remove(&set, id) == (digests[k] != 0));
		digests[k] = i / 2000 % 2 == 0 ? i : 0;
		ck_assert_uint_le(set.room, MAX(4 * set.n, 16));
	}
	received_clear(&set);
}
END_TEST

START_TEST(identifiers_of_earlier_connections_count_only_when_they_are_sent_again)
{
	Received set = {0};

	for (uint16_t id = 1; id <= 10; id++)
		received_add(&set, id, 0);
	ck_assert_uint_eq(set.n_current, 10);
	received_rewind(&set);
	ck_assert_uint_eq(set.n_current, 0);
	received_add(&set, 11, 0);
	received_add(&set, 3, 0);
	received_add(&set, 3, 0);
	ck_assert_uint_eq(set.n_current, 2);
	ck_assert(received_remove(&set, 5));
	ck_assert_uint_eq(set.n_current, 2);
	ck_assert(received_remove(&set, 3));
	ck_assert_uint_eq(set.n_current, 1);
	for (uint16_t id = 1; id <= 11; id++)
		ck_assert(received_has(&set, id) == (id != 3 && id != 5));
	received_clear(&set);
}
END_TEST

START_TEST(another_message_is_recognized_only_on_a_later_connection)
{
	Received set = {0};

	received_add(&set, 1, 11);
	received_add(&set, 2, 0);
	ck_assert(!received_is_other(&set, 1, 13));
	received_rewind(&set);
	ck_assert(received_is_other(&set, 1, 13));
	ck_assert(!received_is_other(&set, 1, 11) && !received_is_other(&set, 1, 0));
	ck_assert(!received_is_other(&set, 2, 13) && !received_is_other(&set, 3, 13));
	received_add(&set, 2, 0);

	g_autoptr(GArray) earlier = received_remove_earlier(&set);

	ck_assert(earlier->len == 1 && g_array_index(earlier, uint16_t, 0) == 1);
	ck_assert(!received_has(&set, 1) && received_has(&set, 2));
	received_add(&set, 1, 0);
	received_rewind(&set);
	ck_assert(!received_is_other(&set, 1, 13));
	received_clear(&set);
}
END_TEST

UNIT_MAIN("received", another_message_is_recognized_only_on_a_later_connection,
          an_identifier_is_there_until_it_is_released, a_set_has_the_same_identifiers_as_a_table,
          identifiers_that_collide_keep_their_digests,
          identifiers_of_earlier_connections_count_only_when_they_are_sent_again)
