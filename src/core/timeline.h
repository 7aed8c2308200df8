/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timeline.h - the events that this node remembers, in the order in which it recorded them
 *
 * Owner:   itself, until core_stop().        Threads: any.
 */
#pragma once

#include <internal/timeline.h>

#define TIMELINE_PER_KIND      500
#define TIMELINE_TEXT_BYTES    400
#define TIMELINE_SUBJECT_BYTES 120

/* It is freed with g_free(). */
typedef struct {
	int64_t      at_ms; /* of the monotonic clock; of the wall clock if it is restored */
	bool         is_restored;
	VmqEventKind kind;
	VmqLogLevel  level;
	uint64_t     count; /* lost messages, or the commands that the event stands for */
	char         subject[TIMELINE_SUBJECT_BYTES + 1];
	char         text[];
} TimelineEvent;

/* The names of VmqEventKind and VmqLogLevel. Both lists end with NULL. */
extern const char *const timeline_kinds[], *const timeline_levels[];

/* Cuts both texts, and makes them UTF-8 without control characters. The caller sets the rest. */
TimelineEvent *timeline_event_new(const char *subject, const char *text);

/* Takes an event of an earlier run, and puts it before all others if its kind has room. */
void timeline_prepend(TimelineEvent *event);

/* Copies of all events, the oldest first. */
GPtrArray *timeline_copy(void);

/* A bit for each kind that has got an event since the last call. */
unsigned timeline_take_news(void);

void timeline_clear(void);
