/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - decides which messages an export sends next, and which become dead letters
 *
 * When a message fails, the plan has to tell a bad message from a broken target:
 *
 * - If the target clearly refuses the message (SEND_REFUSED), it becomes a dead letter at once.
 *   After `max_refusals` refusals in a row, the target is presumed broken. Refused messages then
 *   stay in the plan, and later messages may overtake them.
 * - After an unclear error (SEND_UNCLEAR), the message is retried. Once it has failed five times
 *   and is older than the option `retry_for`, later messages may overtake it.
 *
 * A message that may be overtaken becomes a dead letter if the target accepts another message and
 * then fails on this one again. docs/internals/exports.md has the exceptions.
 *
 * The plan does no I/O, and its caller passes in the time.
 *
 * Threads: one at a time.
 */
#pragma once

#include "common/driver.h"
#include "target_state.h"

typedef struct Plan Plan;

typedef enum {
	OUTCOME_GOES_ON,
	OUTCOME_GIVES_UP, /* The batch has one item, which the caller must make a dead letter. */
	OUTCOME_PAUSES,
} Outcome;

/*
 * Creates an empty plan for the export's thread with this index, which decides its share of
 * `connections`. The plan acquires its own reference to the target's state.
 */
Plan *plan_new(const Settings *settings, TargetState *target_state, unsigned thread);

/*
 * Frees the plan, and appends its remaining items to `rest` in the order in which they were added.
 * No batch may be running.
 */
void plan_free(Plan *plan, GPtrArray *rest);

/* Takes ownership of an item to be sent. `age_ms` is the time since the cluster received it. */
void plan_add(Plan *plan, Item *item, int64_t age_ms, int64_t now_ms);

/*
 * Returns the next batch to send, or NULL if none is due. A batch without items asks the driver to
 * test a target that is not known to work.
 */
Batch *plan_begin(Plan *plan, int64_t now_ms);

/*
 * Records the result of a finished batch, and returns how the export continues. Items that were
 * delivered, refused or given up now belong to the caller. The others stay in the plan for a retry.
 */
Outcome plan_end(Plan *plan, const Batch *batch, int64_t now_ms);
void    batch_free(Batch *batch);

/*
 * Returns the time at which plan_begin() should be called next, or INT64_MAX if nothing is
 * scheduled. plan_add() and plan_end() can change this time.
 */
int64_t plan_get_due_ms(const Plan *plan);

/*
 * Returns whether the target responds, but keeps failing on the messages in the plan. The caller
 * can then add later messages, to learn whether the target accepts those. Call it after
 * OUTCOME_PAUSES.
 */
bool plan_is_blocked(const Plan *plan, int64_t now_ms);

/*
 * Returns whether further items would be of use now. Outputs of a rule take memory beside their
 * originals, so they are made only then, and not for a whole window while the target is down.
 */
bool plan_wants_more(const Plan *plan, int64_t now_ms);

unsigned     plan_count_running(const Plan *plan);
TargetStatus plan_get_target(const Plan *plan);

/* Returns the item that has been in the plan longest, or NULL if the plan is empty. */
const Item *plan_get_oldest(const Plan *plan);
