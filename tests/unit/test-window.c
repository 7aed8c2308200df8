/* SPDX-License-Identifier: Apache-2.0 */
#include "messages.h"
#include "session/window.h"
#include "unit.h"

#include <vibemq/move.h>

static VmqMsg *msg;

static Delivery
delivery(uint8_t qos)
{
	static const VmqGrant grant = {.qos = 2};

	if (msg == NULL)
		msg = message_of("a", "x", 2);
	return delivery_new(msg, &grant, qos, false);
}

static uint16_t
add(Window *window)
{
	InFlight *flight = window_add(window, delivery(1));

	window_mark_sent(window, flight);
	return flight->packet_id;
}

static void
finish(Window *window, uint16_t packet_id)
{
	InFlight *flight = window_find(window, packet_id);

	ck_assert_ptr_nonnull(flight);
	ck_assert_uint_eq(flight->packet_id, packet_id);
	window_complete(window, flight);
}

static void
end(Window *window)
{
	window_clear(window);
	g_clear_pointer(&msg, vmq_msg_unref);
}

START_TEST(identifiers_are_given_in_a_row_and_never_zero)
{
	Window   window = {0};
	unsigned n_wrong = 0;

	for (unsigned i = 0; i < 70000; i++) {
		uint16_t id = add(&window);

		n_wrong += id != i % 65535 + 1;
		window_complete(&window, window_find(&window, id));
		n_wrong += window.n_in_flight != 0;
	}
	ck_assert_uint_eq(n_wrong, 0);
	end(&window);
}
END_TEST

START_TEST(only_identifiers_in_flight_are_found)
{
	Window window = {0};

	ck_assert_ptr_null(window_find(&window, 1));
	add(&window);
	add(&window);
	add(&window);
	finish(&window, 2); /* before identifier 1 */
	ck_assert_ptr_null(window_find(&window, 2));
	ck_assert_ptr_null(window_find(&window, 0));
	ck_assert_ptr_null(window_find(&window, 4));
	ck_assert_ptr_nonnull(window_find(&window, 1));
	ck_assert_uint_eq(window.n_in_flight, 2);
	end(&window);
}
END_TEST

START_TEST(after_pubrec_the_message_is_released_and_its_identifier_stays_in_use)
{
	Window    window = {0};
	InFlight *flight = window_add(&window, delivery(2));
	uint16_t  id = flight->packet_id;

	window_release_msg(&window, flight);
	window_release_msg(&window, flight); /* PUBREC may come again */
	ck_assert_ptr_eq(window_find(&window, id), flight);
	ck_assert_ptr_null(flight->delivery.msg);
	ck_assert_uint_eq(flight->delivery.qos, 2);
	finish(&window, id);
	ck_assert_ptr_null(window_find(&window, id));
	end(&window);
}
END_TEST

START_TEST(on_a_new_connection_all_messages_are_unsent_again_in_order)
{
	Window    window = {0};
	InFlight *flight;

	for (unsigned i = 0; i < 5; i++)
		add(&window);
	ck_assert_ptr_null(window_next_unsent(&window));
	finish(&window, 2);
	window_rewind(&window);
	for (uint16_t id = 1; id <= 5; id++) {
		if (id == 2)
			continue;
		flight = window_next_unsent(&window);
		ck_assert_ptr_nonnull(flight);
		ck_assert_uint_eq(flight->packet_id, id);
		window_mark_sent(&window, flight);
	}
	ck_assert_ptr_null(window_next_unsent(&window));
	ck_assert_uint_eq(window.n_sent, 4);
	end(&window);
}
END_TEST

START_TEST(identifiers_that_stay_in_use_are_not_given_again)
{
	Window window = {0};

	add(&window);
	for (uint16_t id = 2; id < 40000; id++)
		finish(&window, add(&window));
	ck_assert_uint_eq(add(&window), 40000);
	for (unsigned i = 0; i < 200000; i++) {
		uint16_t id = add(&window);

		ck_assert_uint_ne(id, 1);
		ck_assert_uint_ne(id, 40000);
		finish(&window, id);
	}
	ck_assert_uint_eq(window.n_in_flight, 2);
	end(&window);
}
END_TEST

static void
finish_at_random(Window *window, GRand *dice, GArray *open, bool *used)
{
	guint    at = (guint) g_rand_int_range(dice, 0, (int) open->len);
	uint16_t id = g_array_index(open, uint16_t, at);

	finish(window, id);
	ck_assert_ptr_null(window_find(window, id));
	used[id] = false;
	g_array_remove_index(open, at);
}

/* Compares the window with a table, while up to `most` messages are in flight. */
static void
run_against_a_table(unsigned most, unsigned rounds)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(most);
	g_autoptr(GArray) open = g_array_new(FALSE, FALSE, sizeof(uint16_t));
	g_autofree bool *used = g_new0(bool, 65536);
	Window           window = {0};

	for (unsigned i = 0; i < rounds; i++) {
		if (open->len == most) {
			finish_at_random(&window, dice, open, used);
			continue;
		}

		uint16_t id = add(&window);

		ck_assert_uint_ne(id, 0);
		ck_assert_msg(!used[id], "%u is in use", id);
		used[id] = true;
		g_array_append_val(open, id);
		ck_assert_uint_eq(window.n_in_flight, open->len);
		ck_assert_uint_eq(window.n_sent, open->len);

		uint16_t other = (uint16_t) g_rand_int_range(dice, 0, 65536);

		ck_assert((window_find(&window, other) != NULL) == used[other]);
	}
	end(&window);
}

START_TEST(no_identifier_is_given_twice_whatever_the_order_of_acknowledgements)
{
	run_against_a_table(1, 150000);
	run_against_a_table(3, 300000);
	run_against_a_table(32, 300000);
	run_against_a_table(300, 300000);
}
END_TEST

START_TEST(nearly_all_identifiers_can_be_in_flight)
{
	Window window = {0};

	for (unsigned i = 0; i < 65534; i++)
		ck_assert_uint_eq(add(&window), i + 1);
	finish(&window, 30000);
	ck_assert_uint_eq(add(&window), 65535);
	ck_assert_uint_eq(window.n_in_flight, 65534);
	finish(&window, 20000);
	ck_assert_uint_ne(add(&window), 65535);
	end(&window);
}
END_TEST

START_TEST(an_identifier_is_found_when_only_two_are_free)
{
	Window   window = {0};
	uint16_t is_free = 65535;

	for (unsigned i = 0; i < 65534; i++)
		ck_assert_uint_eq(add(&window), i + 1);
	for (uint16_t freed = 30000; freed > 28000; freed--) {
		finish(&window, freed);

		uint16_t given = add(&window);

		ck_assert(given == freed || given == is_free);
		is_free = given == freed ? is_free : freed;
		ck_assert_ptr_null(window_find(&window, is_free));
		ck_assert_uint_eq(window.n_in_flight, 65534);
	}
	end(&window);
}
END_TEST

START_TEST(messages_are_sent_again_in_order_while_others_are_acknowledged)
{
	Window window = {0};

	for (unsigned i = 0; i < 20; i++)
		add(&window);
	window_rewind(&window);
	ck_assert(!window_is_all_sent(&window));
	for (uint16_t id = 1; id <= 20; id++) {
		InFlight *flight = window_next_unsent(&window);

		ck_assert_uint_eq(flight->packet_id, id);
		window_mark_sent(&window, flight);
		if (id % 5 == 0)
			finish(&window, id - 3);
	}
	ck_assert(window_is_all_sent(&window));
	ck_assert_uint_eq(window.n_quota, 16);
	end(&window);
}
END_TEST

/* [MQTT-3.3.4-9], and 4.9: not when only PUBREL is sent again. */
START_TEST(a_message_uses_quota_until_pubcomp_but_not_when_only_pubrel_is_sent_again)
{
	Window   window = {0};
	uint32_t i = 0;

	for (unsigned n = 0; n < 4; n++)
		window_mark_sent(&window, window_add(&window, delivery(2)));
	window_release_msg(&window, window_find(&window, 2));
	window_release_msg(&window, window_find(&window, 4));
	ck_assert_uint_eq(window.n_quota, 4);
	window_rewind(&window);
	for (uint16_t id = 1; id <= 4; id++)
		ck_assert_uint_eq(window_next(&window, &i)->packet_id, id);
	ck_assert_ptr_null(window_next(&window, &i));
	window_mark_sent(&window, window_find(&window, 2));
	ck_assert_uint_eq(window.n_sent, 1);
	ck_assert_uint_eq(window.n_quota, 0);
	ck_assert_uint_eq(window_next_unsent(&window)->packet_id, 1);
	end(&window);
}
END_TEST

START_TEST(identifiers_for_qos_2_are_free_and_from_the_share_of_the_node_while_that_has_room)
{
	g_autoptr(GRand) rand = g_rand_new_with_seed(unit_seed());
	g_autoptr(GArray) ids = g_array_new(FALSE, FALSE, sizeof(uint16_t));
	g_autofree bool *is_used = g_new0(bool, UINT16_MAX + 1);
	Window           window = {0};
	unsigned         n_wrong = 0;

	for (unsigned round = 0; round < 40; round++) {
		unsigned index = (unsigned[]){0, 1, 256}[g_rand_int_range(rand, 0, 3)];
		unsigned most = (unsigned[]){1, 20, 255, 400}[round % 4];

		vmq_sessions_share_ids(index, 257); /* 255 in each */
		for (unsigned i = 0; i < 2000; i++) {
			uint8_t  qos = (uint8_t) g_rand_int_range(rand, 1, 3);
			uint16_t id = window_add(&window, delivery(qos))->packet_id;

			n_wrong += id == 0 || is_used[id];
			n_wrong += qos == 2 && ids->len < 255 && (id - 1u) / 255 != index;
			is_used[id] = true;
			g_array_append_val(ids, id);
			while (ids->len >= most) {
				guint k = g_rand_int(rand) % ids->len;

				id = g_array_index(ids, uint16_t, k);
				is_used[id] = false;
				window_complete(&window, window_find(&window, id));
				g_array_remove_index_fast(ids, k);
			}
		}
	}
	vmq_sessions_share_ids(0, 1);
	ck_assert_uint_eq(n_wrong, 0);
	end(&window);
}
END_TEST

START_TEST(a_session_that_goes_from_node_to_node_gets_no_identifier_twice)
{
	g_autofree bool *was_given = g_new0(bool, UINT16_MAX + 1);
	Window           window = {0};
	unsigned         n_repeated = 0;

	for (unsigned i = 0; i < 3000; i++) {
		vmq_sessions_share_ids(i / 100 % 3, 3);

		InFlight *flight = window_add(&window, delivery((uint8_t) (1 + i % 2)));

		n_repeated += was_given[flight->packet_id];
		was_given[flight->packet_id] = true;
		window_complete(&window, flight);
	}
	vmq_sessions_share_ids(0, 1);
	ck_assert_uint_eq(n_repeated, 0);
	end(&window);
}
END_TEST

UNIT_MAIN("window", identifiers_are_given_in_a_row_and_never_zero,
          a_session_that_goes_from_node_to_node_gets_no_identifier_twice,
          identifiers_for_qos_2_are_free_and_from_the_share_of_the_node_while_that_has_room,
          only_identifiers_in_flight_are_found,
          after_pubrec_the_message_is_released_and_its_identifier_stays_in_use,
          on_a_new_connection_all_messages_are_unsent_again_in_order,
          identifiers_that_stay_in_use_are_not_given_again,
          no_identifier_is_given_twice_whatever_the_order_of_acknowledgements,
          nearly_all_identifiers_can_be_in_flight, an_identifier_is_found_when_only_two_are_free,
          messages_are_sent_again_in_order_while_others_are_acknowledged,
          a_message_uses_quota_until_pubcomp_but_not_when_only_pubrel_is_sent_again)
