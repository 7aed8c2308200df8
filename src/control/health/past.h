/* SPDX-License-Identifier: Apache-2.0 */
/*
 * past.h - converts a node's history (events and per-minute statistics) to and from text
 *
 * The text is stored in the file "history". Each line has a checksum and then its fields, all
 * separated by tabs. The checksum is g_str_hash() of the fields in 8 hex digits, so a damaged line
 * can be skipped without losing the others. Unknown lines and extra fields are ignored.
 *
 *     saved   MS  running|stopped
 *     event   MS  KIND  LEVEL  COUNT  SUBJECT  TEXT  ID
 *     copy    MS  KIND  LEVEL  COUNT  SUBJECT  TEXT  ID  NODE
 *     minute  NUMBER  FIGURE...
 *
 * A line "copy" holds an event of another node. Old files lack the field ID.
 * MS counts milliseconds since 1970, and NUMBER counts minutes since then.
 *
 * Threads: one at a time.
 */
#pragma once

#include "core/watch/timeline.h"

#define MINUTE_MS    INT64_C(60000)
#define PAST_MINUTES (7 * 24 * 60)

/* The parser rejects numbers above this limit, so that their sums cannot overflow. */
#define PAST_MAX_NUMBER (INT64_C(1) << 47)

typedef enum {
	FIGURE_MEASURED_MS,
	FIGURE_CLIENT_MS, /* The connected time, summed over all clients. */
	FIGURE_RECEIVED,
	FIGURE_SENT,
	FIGURE_DROPPED,

	/* The peak number of queued and in-flight messages. All other figures are sums. */
	FIGURE_WAITING,

	/* FIGURE_CLIENT_MS of all nodes, as this node has counted it. Old files lack it. */
	FIGURE_CLUSTER_CLIENT_MS,

	N_FIGURES,
} Figure;

typedef struct {
	int64_t number, figures[N_FIGURES];
} Minute;

/* Adds the N_FIGURES values of `added` to `figures`. For FIGURE_WAITING it keeps the maximum. */
void figures_add(int64_t *figures, const int64_t *added);

typedef struct {
	GPtrArray *events;    /* The elements are TimelineEvent, oldest first. */
	GArray    *minutes;   /* The elements are Minute, oldest first. */
	int64_t    offset_ms; /* The wall clock minus the monotonic clock. */
	int64_t    saved_ms;
	bool       is_running;
	unsigned   n_damaged; /* The number of damaged lines that past_parse() has skipped. */
} Past;

Past    *past_parse(VmqBytes text); /* Never fails, as it skips damaged lines. */
GString *past_print(const Past *past);
void     past_free(Past *past);
