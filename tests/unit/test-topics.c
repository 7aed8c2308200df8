/* SPDX-License-Identifier: Apache-2.0 */
#include "mqtt/topic.h"
#include "tools/bench/topics.h"
#include "unit.h"

static Topics topics;

static void
begin(TopicsKind kind, unsigned n_topics, unsigned n_subscribers, unsigned n_filters)
{
	topics_clear(&topics);
	topics_init(&topics, kind, "test", n_topics, 4, n_subscribers, n_filters);
}

/* How many filters of a subscriber match the topic, by the matching that the broker uses. */
static unsigned
count_matches(unsigned subscriber, unsigned topic)
{
	VmqBytes name = {(const uint8_t *) topics_name(&topics, topic), topics.name_size};
	unsigned n = 0;

	for (unsigned i = 0; i < topics_count_filters(&topics, subscriber); i++) {
		char filter[TOPICS_FILTER_ROOM];

		topics_write_filter(&topics, subscriber, i, filter);
		n += mqtt_filter_matches(vmq_bytes(filter), name);
	}
	return n;
}

/* The calculated receivers of each topic are those whose filters match it. */
static void
check_all(unsigned n_subscribers)
{
	for (unsigned topic = 0; topic < topics.n_topics; topic++) {
		unsigned n_receivers = 0;

		for (unsigned s = 0; s < n_subscribers; s++) {
			unsigned n = count_matches(s, topic);

			ck_assert_uint_le(n, 1);
			ck_assert_uint_eq(n, topics_is_receiver(&topics, topic, s));
			n_receivers += n;
		}
		if (topics.kind != TOPICS_RETAINED)
			ck_assert_uint_eq(topics.list[topic].n_receivers, n_receivers);
	}
}

START_TEST(publishers_and_subscribers_share_fixed_topics)
{
	begin(TOPICS_FIXED, 3, 8, 0);
	check_all(8);
	ck_assert_uint_eq(topics_choose(&topics, 5, 0), 2);
	ck_assert_uint_eq(topics_choose(&topics, 5, 99), 2);
}
END_TEST

START_TEST(each_random_topic_has_one_subscriber)
{
	begin(TOPICS_RANDOM, 100, 7, 0);
	check_all(7);
}
END_TEST

START_TEST(at_most_one_of_many_filters_of_a_subscriber_matches)
{
	static const unsigned cases[][2] = {{1, 1},  {1, 50},   {2, 3},    {4, 4},   {5, 5},
	                                    {7, 93}, {20, 400}, {33, 777}, {40, 41}, {3, 1000}};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		begin(TOPICS_WILDCARDS, 60, cases[i][0], cases[i][1]);
		check_all(cases[i][0]);
	}
}
END_TEST

START_TEST(there_are_as_many_different_filters_as_requested)
{
	GHashTable *filters = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	unsigned    n = 0;

	begin(TOPICS_WILDCARDS, 1, 10, 1234);
	for (unsigned s = 0; s < 10; s++) {
		for (unsigned i = 0; i < topics_count_filters(&topics, s); i++, n++) {
			char filter[TOPICS_FILTER_ROOM];

			topics_write_filter(&topics, s, i, filter);
			ck_assert(g_hash_table_add(filters, g_strdup(filter)));
		}
	}
	ck_assert_uint_eq(n, 1234);
	g_hash_table_unref(filters);
}
END_TEST

START_TEST(every_random_topic_has_a_receiver_and_is_chosen)
{
	unsigned chosen[50] = {0};

	begin(TOPICS_WILDCARDS, 50, 20, 500);
	for (unsigned seq = 0; seq < 10000; seq++)
		chosen[topics_choose(&topics, 3, seq)]++;
	for (unsigned i = 0; i < 50; i++) {
		ck_assert_uint_gt(topics.list[i].n_receivers, 0);
		ck_assert_uint_gt(chosen[i], 100);
	}
}
END_TEST

START_TEST(publishers_together_publish_once_to_each_retained_topic)
{
	unsigned seen[40] = {0};

	begin(TOPICS_RETAINED, 40, 2, 0);
	for (unsigned publisher = 0; publisher < 4; publisher++) {
		for (unsigned seq = 0; seq < 10; seq++)
			seen[topics_choose(&topics, publisher, seq)]++;
	}
	for (unsigned i = 0; i < 40; i++)
		ck_assert_uint_eq(seen[i], 1);
	check_all(2);
	topics_clear(&topics);
}
END_TEST

UNIT_MAIN("topics", publishers_and_subscribers_share_fixed_topics,
          each_random_topic_has_one_subscriber, at_most_one_of_many_filters_of_a_subscriber_matches,
          there_are_as_many_different_filters_as_requested,
          every_random_topic_has_a_receiver_and_is_chosen,
          publishers_together_publish_once_to_each_retained_topic)
