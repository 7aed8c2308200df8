/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - decides which messages of an export are sent next, and which are given up
 *
 * A definite refusal makes a dead letter at once, but after `max_refusals` in a row it only counts as a
 * doubt. In doubt a message is repeated; once it has failed five times and is older than `retry_for`,
 * later messages may pass it, and it is given up if the target takes another and then fails on it again.
 * Messages that were refused keep no other from its first attempt.
 * docs/internals/exports.md has the exceptions.
 *
 * It has neither a clock nor a connection. Threads: one at a time.
 */
#pragma once

#include "driver.h"

typedef struct Plan Plan;

typedef enum {
	OUTCOME_GOES_ON,
	OUTCOME_GIVES_UP, /* the caller refuses the batch's only item */
	OUTCOME_PAUSES,
} Outcome;

/* `is_halted`: `max_refusals` has been reached already. */
Plan *plan_new(const Settings *settings, bool is_halted);

/* No batch may be running. Its items go to `rest`, in the order in which they were added. */
void plan_free(Plan *plan, GPtrArray *rest);

/* Takes an open item. `age_ms` counts from its arrival at the cluster. */
void plan_add(Plan *plan, Item *item, int64_t age_ms, int64_t now_ms);

/* NULL: nothing is to be sent now. A batch without items tests a target that is not known to work. */
Batch *plan_begin(Plan *plan, int64_t now_ms);

/* Reads the result. Items that are no longer open, or are given up, then belong to the caller. */
Outcome plan_end(Plan *plan, const Batch *batch, int64_t now_ms);
void    batch_free(Batch *batch);

/* When plan_begin() may have more, unless something is added or ends before; INT64_MAX: never. */
int64_t plan_get_due_ms(const Plan *plan);

/* After OUTCOME_PAUSES: the target answers, but takes none of these messages. It might take others. */
bool plan_is_blocked(const Plan *plan, int64_t now_ms);

unsigned    plan_count_running(const Plan *plan);
TargetState plan_get_target(const Plan *plan);
const Item *plan_get_oldest(const Plan *plan); /* NULL: it is empty */
