/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timeline.h - the events that this node remembers, in the order in which it recorded them
 *
 * Some are *copies* of the events of other nodes. Copies have the room that a kind's own events leave, and at
 * least half of it.
 *
 * Owner:   itself, until core_stop().        Threads: any.
 */
#pragma once

#include <internal/timeline.h>

#define TIMELINE_PER_KIND      500
#define TIMELINE_TEXT_BYTES    400
#define TIMELINE_SUBJECT_BYTES 120
#define TIMELINE_ORIGIN_BYTES  255

/* It is freed with g_free(). */
typedef struct {
	int64_t      at_ms; /* of the monotonic clock; of the wall clock if it is restored */
	bool         is_restored;
	VmqEventKind kind;
	VmqLogLevel  level;
	uint64_t     count; /* lost messages, or the commands that the event stands for */
	uint64_t     id;    /* the same in its copies and later versions; 0: an old file lacks it */
	uint64_t     serial; /* grows with each own event of this run; 0: it is another one */
	char         origin[TIMELINE_ORIGIN_BYTES + 1]; /* the node of a copy; empty: this one */
	char         subject[TIMELINE_SUBJECT_BYTES + 1];
	char         text[];
} TimelineEvent;

/* The names of VmqEventKind and VmqLogLevel. Both lists end with NULL. */
extern const char *const timeline_kinds[], *const timeline_levels[];

/* Cuts both texts, and makes them UTF-8 without control characters. The caller sets the rest. */
TimelineEvent *timeline_event_new(const char *subject, const char *text);

void timeline_event_set_origin(TimelineEvent *event, const char *node); /* cleans it likewise */

/*
 * Takes an event, and returns its id, which it draws if that is 0. Of two versions with one id and origin, the
 * one with the higher count stays. An own event gets the present time.
 */
uint64_t timeline_add(TimelineEvent *event);

/* The highest serial number among the kinds whose bits are set. */
uint64_t timeline_get_serial(unsigned kinds);

/* Takes an event of an earlier run, and puts it before all others if its kind has room. */
void timeline_prepend(TimelineEvent *event);

/* Copies of all events, the oldest first. */
GPtrArray *timeline_copy(void);

/* A bit for each kind that has got an event since the last call. */
unsigned timeline_take_news(void);

void timeline_clear(void);
