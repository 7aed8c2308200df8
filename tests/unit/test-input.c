/* SPDX-License-Identifier: Apache-2.0 */
#include "net/stream/input.h"
#include "unit.h"

#define MOST_BYTES 400000

static uint32_t
pick(GRand *random, size_t least, size_t most)
{
	return (uint32_t) g_rand_int_range(random, (gint32) least, (gint32) most + 1);
}

static void
receive_at_random(GRand *random, const uint8_t *packet)
{
	InputPlan plan = {pick(random, 65536, MOST_BYTES), pick(random, 60, 63), 256};
	size_t    earlier = pick(random, 60, 63), arrived = pick(random, 4, 5000);
	Buf       in = {0};

	/* The bytes of an earlier packet can leave the start just where the plan wants it. */
	buf_append(&in, packet, earlier);
	buf_append(&in, packet, arrived);
	buf_consume(&in, earlier);
	while (!input_is_complete(&in, plan)) {
		arrived += pick(random, 1, 1U << pick(random, 0, 17));

		size_t unread = arrived - buf_size(&in);
		size_t space = input_reserve(&in, plan, g_rand_boolean(random) ? unread : 0);

		ck_assert(space > 0 && in.end + space + plan.tailroom == in.room &&
		          buf_size(&in) + space <= MAX(2 * arrived, INPUT_LEAST_BYTES));
		buf_append(&in, packet + buf_size(&in), pick(random, 1, MIN(space, unread)));
	}
	ck_assert_uint_eq(in.room, plan.headroom + plan.size + plan.tailroom);
	ck_assert(in.data != NULL && memcmp(in.data + plan.headroom, packet, plan.size) == 0);
	buf_free(&in);
}

START_TEST(a_packet_ends_up_in_its_block_which_grows_with_what_arrives)
{
	g_autoptr(GRand) random = g_rand_new_with_seed(1);
	static uint8_t packet[MOST_BYTES];

	for (size_t i = 0; i < sizeof(packet); i++)
		packet[i] = (uint8_t) g_rand_int(random);
	for (unsigned i = unit_rounds(300); i > 0; i--)
		receive_at_random(random, packet);
}
END_TEST

START_TEST(an_announced_size_takes_no_memory)
{
	Buf in = {0};

	buf_append(&in, "\x30\xff\xff\xff\x7f", 5);
	input_reserve(&in, (InputPlan){256 << 20, 64, 256}, 1);
	ck_assert_uint_eq(in.room, 64 + INPUT_LEAST_BYTES + 256);
	buf_free(&in);
}
END_TEST

UNIT_MAIN("input", a_packet_ends_up_in_its_block_which_grows_with_what_arrives,
          an_announced_size_takes_no_memory)
