/* SPDX-License-Identifier: Apache-2.0 */
/*
 * topics.h - which topics a bridge forwards, and what they are called on the other side
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/conf.h>

typedef enum { SIDE_LOCAL, SIDE_REMOTE, N_SIDES } SideName;

/*
 * The same topics as both brokers name them: each has its prefix in front. A bridge subscribes to
 * filters[side] if is_from[side] is set.
 */
typedef struct {
	char   *prefixes[N_SIDES];
	char   *filters[N_SIDES];
	bool    is_from[N_SIDES];
	uint8_t qos; /* the highest one */
} Topic;

extern const VmqOption topic_options[];

/* Reads the option `topics`, a list of Topic. NULL with `error` if one is not valid. */
GPtrArray *topics_read(const VmqConf *conf, GError **error);

/*
 * This local topic does not come in, and goes out only if an entry `out` names it without wildcards. It
 * becomes the last entry, without `is_from`.
 */
void topics_exclude(GPtrArray *topics, const char *name);

typedef enum {
	TRANSLATION_FOUND,
	TRANSLATION_UNMATCHED,
	TRANSLATION_EXCLUDED,
	TRANSLATION_INVALID, /* the name would be empty, or too long */
} Translation;

/* Finds the name at the other side of a topic that comes from `side`, by the first entry that matches. */
Translation topics_explain(const GPtrArray *topics, SideName side, VmqBytes topic,
                           GByteArray *result);

/* Returns whether that gives TRANSLATION_FOUND. */
bool topics_translate(const GPtrArray *topics, SideName side, VmqBytes topic, GByteArray *result);

/* Finds the topic of the other side whose messages arrive at `side` under this name. */
bool topics_translate_response(const GPtrArray *topics, SideName side, VmqBytes topic,
                               GByteArray *result);

/* Whether the bridge subscribes to this topic at `side`. */
bool topics_match(const GPtrArray *topics, SideName side, VmqBytes topic);

/* The highest QoS with which this topic of this broker is forwarded. */
uint8_t topics_find_qos(const GPtrArray *topics, VmqBytes topic);

/* The topics of the other broker that come in under this name, as a new list of strings. */
GPtrArray *topics_find_sources(const GPtrArray *topics, const char *name);
