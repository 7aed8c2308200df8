/* SPDX-License-Identifier: Apache-2.0 */
/*
 * past.h - what a node remembers, as a value and as the text of the file "history"
 *
 * A line is g_str_hash() of its fields in 8 hex digits, a tab, and the fields with tabs between
 * them. So damage costs only the lines that it hits. Unknown lines and further fields are ignored.
 *
 *     saved   MS  running|stopped
 *     event   MS  KIND  LEVEL  COUNT  SUBJECT  TEXT  ID
 *     copy    MS  KIND  LEVEL  COUNT  SUBJECT  TEXT  ID  NODE
 *     minute  NUMBER  FIGURE...
 *
 * A copy is an event of another node. 0.3.0 knows neither copies nor ids.
 * Times count from 1970. Threads: one at a time.
 */
#pragma once

#include "core/timeline.h"

#define MINUTE_MS    INT64_C(60000)
#define PAST_MINUTES (7 * 24 * 60)

/* No time or figure is larger, so that sums cannot overflow. */
#define PAST_MAX_NUMBER (INT64_C(1) << 47)

typedef enum {
	FIGURE_MEASURED_MS,
	FIGURE_CLIENT_MS, /* the time that all clients together were connected */
	FIGURE_RECEIVED,
	FIGURE_SENT,
	FIGURE_DROPPED,
	FIGURE_WAITING, /* the highest value; all others are sums */
	N_FIGURES,
} Figure;

typedef struct {
	int64_t number, figures[N_FIGURES];
} Minute;

/* Adds the figures of a further span of time. */
void figures_add(int64_t *figures, const int64_t *added);

typedef struct {
	GPtrArray *events;    /* of TimelineEvent, the oldest first */
	GArray    *minutes;   /* likewise */
	int64_t    offset_ms; /* the wall clock minus the monotonic one */
	int64_t    saved_ms;
	bool       is_running;
	unsigned   n_damaged; /* lines that past_parse() has left out */
} Past;

Past    *past_parse(VmqBytes text); /* never fails */
GString *past_print(const Past *past);
void     past_free(Past *past);
