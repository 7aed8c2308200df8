/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/record.h"
#include "journal/thinning.h"
#include "unit.h"

/* "a2 @" is a message of the topic a with the stamp 2, and a CLOCK. */
static Buf
make_unit(const char *text)
{
	Buf unit = {0};

	for (const char *at = text; *at != '\0'; at++) {
		if (at == text)
			buf_append_u8(&unit, RECORD_VERSION);
		if (*at == '@')
			record_encode(&unit, &(Record){.type = RECORD_CLOCK, .time_ms = 7});
		if (!g_ascii_isalpha(*at))
			continue;

		Record message = {.type = RECORD_MESSAGE,
		                  .flags = RECORD_RETAIN,
		                  .message = (uint64_t) (at[0] << 8 | at[1]),
		                  .stamp = (uint64_t) g_ascii_digit_value(at[1]),
		                  .skew_ms = 5, /* an added field */
		                  .topic = {(const uint8_t *) at, 1}};

		record_encode(&unit, &message);
		record_encode(&unit,
		              &(Record){.type = RECORD_RETAINED, .message = message.message});
	}
	return unit;
}

/* Units are separated by "|". */
static void
expect_thinned(const char *before, const char *after)
{
	g_auto(GStrv) given = g_strsplit(before, "|", 0);
	g_auto(GStrv) wanted = g_strsplit(after, "|", 0);
	unsigned        n = g_strv_length(given);
	g_autofree Buf *units = g_new(Buf, n);

	ck_assert_uint_eq(g_strv_length(wanted), n);
	for (unsigned i = 0; i < n; i++)
		units[i] = make_unit(given[i]);
	thin_out_units(units, n);
	for (unsigned i = 0; i < n; i++) {
		Buf      unit = make_unit(wanted[i]);
		VmqBytes found = buf_bytes(&units[i]), right = buf_bytes(&unit);

		g_assert_cmpmem(found.data, found.size, right.data, right.size);
		buf_free(&unit);
		buf_free(&units[i]);
	}
}

START_TEST(the_latest_message_of_each_topic_stays)
{
	expect_thinned("a1|b2", "a1|b2");
	expect_thinned("a1|b2|a3", "|b2|a3");
	expect_thinned("a1 b2 a3 c4|c5", "b2 a3|c5");
}
END_TEST

START_TEST(stamps_decide_and_not_the_order)
{
	expect_thinned("a2|a1", "a2|");
}
END_TEST

START_TEST(a_clock_stays_as_long_as_its_unit_has_a_message)
{
	expect_thinned("a1 @ b2|a3 @|a4", "@ b2||a4");
}
END_TEST

UNIT_MAIN("thinning", the_latest_message_of_each_topic_stays, stamps_decide_and_not_the_order,
          a_clock_stays_as_long_as_its_unit_has_a_message)
