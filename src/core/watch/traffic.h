/* SPDX-License-Identifier: Apache-2.0 */
/*
 * traffic.h - the last message and the rate of each topic, while an operator watches
 *
 * Each worker records what is published on it in a tree of its own, so publishing takes no lock,
 * and whoever watches cannot slow a publisher down. While nobody watches, this costs one
 * comparison for each message. All trees together take at most limits.max_traffic_bytes.
 *
 * Threads: each function concerns the worker that calls it, but for traffic_stop().
 * Memory:  a tree only grows until traffic_end(). What is returned is valid in this turn.
 */
#pragma once

#include "core/message/message.h"
#include "route/tree.h"

/* Longer topics are left out, and longer payloads are cut. */
#define TRAFFIC_TOPIC_MAX 1024
#define TRAFFIC_VALUE_MAX (16 * 1024)

/* The messages of the present span of time, and of the one before it. */
typedef struct {
	int64_t  span;
	uint32_t n_now, n_before;
} TrafficRate;

/* The value of each node of the tree but the root. */
typedef struct {
	TreeNode   *node;
	uint32_t    n_topics;     /* with messages: this one, and those below it */
	uint32_t    n_unretained; /* below it, whose first message was not retained */
	TrafficRate rate;         /* of this topic */
	TrafficRate rate_all;     /* and of those below it, too */
	uint64_t    n_messages;   /* of this topic; 0: the members below have no meaning */
	int64_t     at_ms;
	uint8_t    *value; /* the beginning of the last payload */
	uint32_t    value_size, value_room, payload_size;
	uint8_t     qos;
} TrafficTopic;

/* Of a few topics that are *followed*, the beginnings of the last messages are kept. */
#define TRAFFIC_FOLLOWED 16
#define TRAFFIC_RECENT   10

typedef struct {
	int64_t  at_ms;
	uint32_t value_size, payload_size;
	uint8_t  qos, value[200];
} TrafficMessage;

typedef struct {
	uint64_t       n; /* ever; message i is at i % TRAFFIC_RECENT */
	TrafficMessage messages[TRAFFIC_RECENT];
	size_t         topic_size;
	uint8_t        topic[];
} TrafficRecent;

typedef struct {
	GQueue     followed; /* of TrafficRecent, the one that was asked for last first */
	TreeNode  *root;
	GPtrArray *topics; /* of TrafficTopic, each after its parent */
	int64_t    since_ms;
	uint64_t   max_bytes;  /* limits.max_traffic_bytes at that time */
	uint64_t   n_left_out; /* messages of topics for which there was no room */
} Traffic;

extern _Thread_local Traffic *traffic_here; /* NULL: nobody watches */

/* Keeps a tree that has begun already, unless the trees exceed a limit that a reload has lowered. */
const Traffic *traffic_begin(int64_t now_ms);
void           traffic_end(void);  /* frees the tree in the next turns */
void           traffic_stop(void); /* when the workers have ended */

/* To be called only if there is a `traffic_here`. */
const TrafficRecent *traffic_follow(VmqBytes topic);
void                 traffic_record(const VmqMsg *msg, int64_t now_ms);

/* On average over the last ten seconds. */
int64_t traffic_per_minute(const Traffic *traffic, TrafficRate rate, int64_t now_ms);
