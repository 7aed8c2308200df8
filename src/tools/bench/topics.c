/* SPDX-License-Identifier: Apache-2.0 */
/*
 * topics.c - the topics of a run, the topic of each message, and the subscribers that receive it
 *
 * TOPICS_WILDCARDS: all filters of subscriber s have the same shape, which is s modulo 4:
 *
 *     shape 0   x/y/(x + y)      shape 1   x/+/y      shape 2   +/x/y      shape 3   x/y/#
 *
 * The filters of a shape are numbered: filter e has x = e / width and y = e % width. Therefore at
 * most one filter of each shape matches a topic, and its subscriber can be calculated.
 */
#include "tools/bench/topics.h"

#include <math.h>
#include <stdio.h>

#define SHAPES 4u

/* How many subscribers have filters of this shape. */
static unsigned
count_subscribers(const Topics *topics, unsigned shape)
{
	return (topics->n_subscribers + SHAPES - 1 - shape) / SHAPES;
}

unsigned
topics_count_filters(const Topics *topics, unsigned subscriber)
{
	unsigned n_subscribers = topics->n_subscribers;

	if (topics->kind == TOPICS_RANDOM)
		return (topics->n_topics + n_subscribers - 1 - subscriber) / n_subscribers;
	if (topics->kind == TOPICS_WILDCARDS)
		return (topics->n_filters + n_subscribers - 1 - subscriber) / n_subscribers;
	return 1;
}

void
topics_write_filter(const Topics *topics, unsigned subscriber, unsigned i, char *filter)
{
	const char *prefix = topics->prefix;
	unsigned    shape = subscriber % SHAPES;

	if (topics->kind == TOPICS_RETAINED) {
		g_snprintf(filter, TOPICS_FILTER_ROOM, "%s/#", prefix);
		return;
	}
	if (topics->kind != TOPICS_WILDCARDS) {
		unsigned topic = topics->kind == TOPICS_FIXED
		                         ? subscriber % topics->n_topics
		                         : subscriber + i * topics->n_subscribers;

		memcpy(filter, topics_name(topics, topic), topics->name_size);
		filter[topics->name_size] = '\0';
		return;
	}

	unsigned e = subscriber / SHAPES + i * count_subscribers(topics, shape);
	unsigned x = e / topics->width, y = e % topics->width;

	if (shape == 0)
		g_snprintf(filter, TOPICS_FILTER_ROOM, "%s/%04u/%04u/%04u", prefix, x, y,
		           (x + y) % topics->width);
	else if (shape == 1)
		g_snprintf(filter, TOPICS_FILTER_ROOM, "%s/%04u/+/%04u", prefix, x, y);
	else if (shape == 2)
		g_snprintf(filter, TOPICS_FILTER_ROOM, "%s/+/%04u/%04u", prefix, x, y);
	else
		g_snprintf(filter, TOPICS_FILTER_ROOM, "%s/%04u/%04u/#", prefix, x, y);
}

/* The subscriber that has a filter of this shape for the topic; UINT32_MAX if there is none. */
static unsigned
find_subscriber(const Topics *topics, unsigned shape, const Topic *topic)
{
	unsigned width = topics->width, n_subscribers = count_subscribers(topics, shape);
	unsigned e = shape == 1   ? topic->a * width + topic->c
	             : shape == 2 ? topic->b * width + topic->c
	                          : topic->a * width + topic->b;

	if (n_subscribers == 0 || (shape == 0 && topic->c != (topic->a + topic->b) % width))
		return UINT32_MAX;

	unsigned subscriber = e % n_subscribers * SHAPES + shape;

	return e / n_subscribers < topics_count_filters(topics, subscriber) ? subscriber
	                                                                    : UINT32_MAX;
}

bool
topics_is_receiver(const Topics *topics, unsigned topic, unsigned subscriber)
{
	switch (topics->kind) {
	case TOPICS_FIXED:
		return subscriber % topics->n_topics == topic;
	case TOPICS_RANDOM:
		return topic % topics->n_subscribers == subscriber;
	case TOPICS_WILDCARDS:
		return find_subscriber(topics, subscriber % SHAPES, &topics->list[topic]) ==
		       subscriber;
	case TOPICS_RETAINED:
		break;
	}
	return true;
}

static unsigned
count_receivers(const Topics *topics, unsigned topic)
{
	unsigned n = 0;

	if (topics->kind == TOPICS_RANDOM)
		return 1;
	if (topics->kind == TOPICS_FIXED)
		return (topics->n_subscribers - topic + topics->n_topics - 1) / topics->n_topics;
	if (topics->kind == TOPICS_RETAINED)
		return 0; /* nobody has subscribed yet when the messages are published */
	for (unsigned shape = 0; shape < SHAPES; shape++)
		n += find_subscriber(topics, shape, &topics->list[topic]) != UINT32_MAX;
	return n;
}

/* Random topics are drawn until one has a receiver: other messages would measure nothing. */
static void
init_topic(Topics *topics, GRand *random, unsigned i)
{
	Topic     *topic = &topics->list[i];
	const gint width = (gint) topics->width;
	char       name[TOPICS_FILTER_ROOM];

	if (topics->kind != TOPICS_WILDCARDS) {
		*topic = (Topic){(uint16_t) (i / 1000000), (uint16_t) (i / 1000 % 1000),
		                 (uint16_t) (i % 1000), count_receivers(topics, i)};
	}
	while (topics->kind == TOPICS_WILDCARDS && topic->n_receivers == 0) {
		topic->a = (uint16_t) g_rand_int_range(random, 0, width);
		topic->b = (uint16_t) g_rand_int_range(random, 0, width);
		topic->c = (uint16_t) g_rand_int_range(random, 0, width);
		topic->n_receivers = count_receivers(topics, i);
	}
	g_snprintf(name, sizeof name, "%s/%04u/%04u/%04u", topics->prefix, topic->a, topic->b,
	           topic->c);
	memcpy(topics->names + i * topics->name_size, name, topics->name_size);
}

void
topics_init(Topics *topics, TopicsKind kind, const char *run, unsigned n_topics,
            unsigned n_publishers, unsigned n_subscribers, unsigned n_filters)
{
	GRand *random = g_rand_new_with_seed(1883); /* the same topics in every run */

	*topics = (Topics){
		.kind = kind,
		.n_topics = n_topics,
		.n_publishers = n_publishers,
		.n_subscribers = n_subscribers,
		.n_filters = n_filters,
		.list = g_new0(Topic, n_topics),
	};
	if (kind == TOPICS_WILDCARDS) /* room for shape 0, which has the most filters */
		topics->width = (unsigned) ceil(sqrt((double) count_subscribers(topics, 0) *
		                                     topics_count_filters(topics, 0)));
	g_snprintf(topics->prefix, sizeof topics->prefix, "vb/%s", run);
	topics->name_size = strlen(topics->prefix) + strlen("/0000/0000/0000");
	topics->names = g_malloc(topics->name_size * n_topics);
	for (unsigned i = 0; i < n_topics; i++)
		init_topic(topics, random, i);
	g_rand_free(random);
}

void
topics_clear(Topics *topics)
{
	g_free(topics->names);
	g_free(topics->list);
	*topics = (Topics){0};
}
