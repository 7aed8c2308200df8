/* SPDX-License-Identifier: Apache-2.0 */
#include "service/answers.h"
#include "unit.h"

#include <vibemq/hash.h>

guint
vmq_str_hash(gconstpointer string)
{
	return g_str_hash(string);
}

static void
add(Answers *answers, const char *topic, int64_t now_ms)
{
	answers_add(answers, &(VmqAccess){.topic = topic}, NULL, now_ms);
}

static bool
has(Answers *answers, const char *topic, int64_t now_ms)
{
	const char *denial;

	return answers_find(answers, &(VmqAccess){.topic = topic}, &denial, now_ms);
}

START_TEST(an_answer_holds_for_the_same_access_until_its_time_is_over)
{
	Answers        *answers = answers_new(1000, 10);
	const char     *denial = NULL;
	const VmqAccess others[] = {{.topic = "u"},
	                            {.topic = "t", .qos = 1},
	                            {.topic = "t", .retain = true},
	                            {.topic = "t", .kind = VMQ_ACCESS_SUBSCRIBE}};

	answers_add(answers, &(VmqAccess){.topic = "t"}, "no", 0);
	for (unsigned i = 0; i < G_N_ELEMENTS(others); i++) {
		ck_assert(answers_find(answers, &(VmqAccess){.topic = "t"}, &denial, 999));
		ck_assert_str_eq(denial, "no");
		ck_assert(!answers_find(answers, &others[i], &denial, 0));
	}
	ck_assert(!has(answers, "t", 1000));
	add(answers, "t", 1000);
	ck_assert_int_eq(answers_expire(answers, 1999), 0);
	ck_assert(has(answers, "t", 1999));
	ck_assert_int_eq(answers_expire(answers, 2000), 0);
	answers_free(answers);
}
END_TEST

START_TEST(an_ended_yes_is_remembered_until_the_common_memory_is_needed)
{
	Answers         *small = answers_new(1000, 10), *large = answers_new(1000, 1000000);
	const VmqAccess  access = {.topic = "t"};
	g_autofree char *topic = g_strnfill(60000, 'x');
	int64_t          ends_ms;

	add(small, "t", 0);
	add(large, "t", 0);
	add(large, topic, 0);
	ck_assert_int_eq(answers_expire(large, 999), 1000);
	ck_assert_int_gt(answers_expire(large, 1000), 1000);
	ck_assert(answers_find_last_yes(large, &access, &ends_ms) && ends_ms == 1000);
	for (unsigned i = 0; i < 400; i++) {
		topic[i] = 'y';
		add(large, topic, 1000);
	}
	ck_assert_int_eq(answers_expire(large, 1000), 2000);
	ck_assert(!answers_find_last_yes(large, &access, &ends_ms));
	answers_end_all(small);
	answers_expire(small, 1000);
	ck_assert(!has(small, "t", 0) && answers_find_last_yes(small, &access, &ends_ms));
	answers_add(small, &access, "no", 1000);
	ck_assert(!answers_find_last_yes(small, &access, &ends_ms));
	answers_free(small);
	answers_free(large);
}
END_TEST

START_TEST(a_full_cache_replaces_its_oldest_answer_but_none_for_a_huge_topic)
{
	Answers         *answers = answers_new(1000, 2);
	g_autofree char *huge = g_strnfill(60000, 'x');

	add(answers, "a", 0);
	add(answers, "b", 0);
	add(answers, "c", 0);
	add(answers, huge, 0);
	ck_assert(!has(answers, "a", 0) && !has(answers, huge, 0));
	ck_assert(has(answers, "b", 0) && has(answers, "c", 0));
	answers_free(answers);
}
END_TEST

START_TEST(a_cache_that_takes_all_common_memory_displaces_no_answer_of_others)
{
	Answers         *greedy = answers_new(1000, 1000000), *modest = answers_new(1000, 10);
	g_autofree char *topic = g_strnfill(60000, 'x');
	unsigned         n_kept = 0;

	add(modest, "before", 0);
	for (unsigned i = 0; i < 1000; i++) {
		topic[i] = 'y';
		add(greedy, topic, 0);
	}
	add(modest, "after", 0);
	ck_assert(has(modest, "before", 0) && has(modest, "after", 0));
	for (unsigned i = 1000; i > 0 && has(greedy, topic, 0); topic[--i] = 'x')
		n_kept++;
	ck_assert_uint_gt(n_kept, 500);
	ck_assert_uint_le(n_kept * 60000, ANSWERS_COMMON_BYTES + ANSWERS_OWN_BYTES);
	answers_free(greedy);
	answers_free(modest);
}
END_TEST

static void
expect_no_until(Answers *answers, int64_t now_ms, int64_t ends_ms)
{
	answers_add(answers, &(VmqAccess){.topic = "t"}, "no", now_ms);
	ck_assert(has(answers, "t", ends_ms - 1) && !has(answers, "t", ends_ms));
}

START_TEST(only_a_confirmed_no_holds_for_the_whole_time)
{
	Answers *answers = answers_new(60000, 10);

	expect_no_until(answers, 0, 4000);
	expect_no_until(answers, 1000, 5000);
	expect_no_until(answers, 5000, 65000);
	add(answers, "t", 65000);
	expect_no_until(answers, 200000, 204000);
	answers_end_all(answers);
	expect_no_until(answers, 201000, 205000);
	answers_free(answers);
}
END_TEST

UNIT_MAIN("auth-answers", only_a_confirmed_no_holds_for_the_whole_time,
          an_answer_holds_for_the_same_access_until_its_time_is_over,
          an_ended_yes_is_remembered_until_the_common_memory_is_needed,
          a_full_cache_replaces_its_oldest_answer_but_none_for_a_huge_topic,
          a_cache_that_takes_all_common_memory_displaces_no_answer_of_others)
