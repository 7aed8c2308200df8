/* SPDX-License-Identifier: Apache-2.0 */
/* test-past_file.c - how often the history is written, and how much of it is kept */
#include "control/health/past_file.h"

#include "unit.h"

#define HOUR_MS (60 * MINUTE_MS)

static int64_t now_ms = 1;

static unsigned
count_writes(unsigned news, int64_t for_ms)
{
	unsigned n = 0;

	for (int64_t end_ms = now_ms + for_ms; now_ms < end_ms;)
		n += past_file_is_due(news, now_ms += 5000);
	return n;
}

START_TEST(floods_cause_few_writes_and_leave_some_for_a_death)
{
	past_free(past_file_open("no such folder", now_ms));
	ck_assert_uint_eq(count_writes(0, HOUR_MS), 4);
	ck_assert_uint_le(count_writes(1u << VMQ_EVENT_CHANGE, HOUR_MS), 6 + 8);
	ck_assert_uint_eq(count_writes(1u << VMQ_EVENT_NODE, 15000), 3);
	ck_assert_uint_le(count_writes(~0u, 24 * HOUR_MS), 18 + 24 * 8);
	past_file_close();
}
END_TEST

START_TEST(floods_push_out_neither_other_kinds_nor_other_subjects)
{
	vmq_timeline_add(VMQ_EVENT_NODE, VMQ_LOG_ERROR, "node3", 0, "death");
	vmq_timeline_add(VMQ_EVENT_LOSS, VMQ_LOG_ERROR, "rare", 1, "rare loss");
	for (unsigned i = 0; i < 2 * TIMELINE_PER_KIND; i++) {
		g_autofree char *who = g_strdup_printf("%u", i);

		vmq_timeline_add(VMQ_EVENT_LOSS, VMQ_LOG_ERROR, "often", 1, "loss");
		vmq_timeline_add(VMQ_EVENT_CHANGE, VMQ_LOG_INFO, who, 1, "%1000u", i);
	}

	g_autoptr(GPtrArray) copy = timeline_copy();
	TimelineEvent **events = (TimelineEvent **) copy->pdata;

	ck_assert_uint_eq(copy->len, 1 + 2 * TIMELINE_PER_KIND);
	ck_assert_str_eq(events[0]->text, "death");
	ck_assert_str_eq(events[1]->text, "rare loss");
	ck_assert_uint_eq(strlen(events[copy->len - 1]->text), TIMELINE_TEXT_BYTES);
	timeline_clear();
}
END_TEST

UNIT_MAIN("past_file", floods_cause_few_writes_and_leave_some_for_a_death,
          floods_push_out_neither_other_kinds_nor_other_subjects)
