/* SPDX-License-Identifier: Apache-2.0 */
/*
 * topics.h - the topics of a run, the topic of each message, and the subscribers that receive it
 *
 * All topic names of a run have the same length, so that a publisher can write the next topic over
 * the last one.
 *
 * Threads: any, after topics_init().
 */
#pragma once

#include "base/buf.h"

typedef enum {
	/* Publisher i and subscriber i have topic i modulo the number of topics. */
	TOPICS_FIXED,
	/* Messages have random topics, and each topic has exactly one subscriber. */
	TOPICS_RANDOM,
	/* Messages have random topics. Each subscriber has many filters, most of them with
	 * wildcards; never do two filters of one subscriber match the same topic. */
	TOPICS_WILDCARDS,
	/* Together the publishers publish once to each topic. Every subscriber receives all. */
	TOPICS_RETAINED,
} TopicsKind;

typedef struct {
	uint16_t a, b, c; /* the name is PREFIX/aaaa/bbbb/cccc */
	uint32_t n_receivers;
} Topic;

typedef struct {
	TopicsKind kind;
	unsigned   n_topics, n_publishers, n_subscribers;
	unsigned   n_filters; /* TOPICS_WILDCARDS: of all subscribers together */
	unsigned   width;     /* TOPICS_WILDCARDS: a, b and c are below it */
	char       prefix[16];
	char      *names; /* one after the other, without terminating zeros */
	size_t     name_size;
	Topic     *list;
} Topics;

#define TOPICS_MAX         10000000
#define TOPICS_MAX_FILTERS 4000000
#define TOPICS_FILTER_ROOM 48 /* for the longest filter, with its terminating zero */

/* `run` is a name that other runs do not have; it becomes part of the topics. */
void topics_init(Topics *topics, TopicsKind kind, const char *run, unsigned n_topics,
                 unsigned n_publishers, unsigned n_subscribers, unsigned n_filters);
void topics_clear(Topics *topics);

/* The number of filters that a subscriber has, and the text of filter number i. */
unsigned topics_count_filters(const Topics *topics, unsigned subscriber);
void     topics_write_filter(const Topics *topics, unsigned subscriber, unsigned i, char *filter);

/* Returns whether the subscriber has a filter that matches the topic. */
bool topics_is_receiver(const Topics *topics, unsigned topic, unsigned subscriber);

static inline const char *
topics_name(const Topics *topics, unsigned topic)
{
	return topics->names + (size_t) topic * topics->name_size;
}

/* The topic of a message. Random ones are chosen by SplitMix (Steele et al. 2014). */
static inline unsigned
topics_choose(const Topics *topics, uint32_t publisher, uint64_t seq)
{
	uint64_t mixed = ((uint64_t) publisher << 40 ^ seq) * UINT64_C(0x9E3779B97F4A7C15);

	if (topics->kind == TOPICS_FIXED)
		return publisher % topics->n_topics;
	if (topics->kind == TOPICS_RETAINED)
		return (unsigned) (seq * topics->n_publishers + publisher) % topics->n_topics;
	mixed = (mixed ^ mixed >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
	return (unsigned) (((mixed >> 32) * topics->n_topics) >> 32);
}
