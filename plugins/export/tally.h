/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tally.h - counts what the rule of an export does, and warns of a query that selects nothing
 *
 * Threads: the control thread.
 */
#pragma once

#include "sender.h"

#include <vibemq/control.h>

typedef enum {
	FIT_UNKNOWN, /* It has skipped only a few messages, which were all suspicious. */
	FIT_NONE,    /* They have become too many, and that was reported. */
	FIT_SOME,    /* A message was selected, or was skipped without suspicion. */
} QueryFit;

typedef struct {
	int64_t n_skipped, n_expired, n_failed, query_us;

	/* The suspicious messages (item.h), and the last one of the present query, if any. */
	int64_t n_suspicious, suspicious_ms;
	char   *suspicious_topic, *suspicion;

	/* How many messages the present query has skipped before it has selected its first one. */
	uint64_t n_skipped_first;
	bool     has_selected;

	/* Whether the present query has found what it reads in a message, and how often it has not. */
	QueryFit fit;
	uint64_t n_misses;
} Tally;

void tally_register_counters(void);

/* Counts an item that is leaving the queue, and takes its `suspicion`. */
void tally_add_item(Tally *tally, Item *item);

/* `settings` are the export's present ones. */
void tally_add_work(Tally *tally, const Report *report, const Settings *settings);

/* Frees what is known about the present query. The totals stay. */
void tally_forget_query(Tally *tally);

/* Adds the counts to the export's line in the answer of the command "exports". */
void tally_describe(const Tally *tally, VmqAnswer *answer);

/* Adds the last members of that line, which tell whether the query seems to be wrong. */
void tally_describe_suspicion(const Tally *tally, VmqAnswer *answer);
