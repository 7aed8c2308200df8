/* SPDX-License-Identifier: Apache-2.0 */
/*
 * haste.h - how soon the units of a worker are to be committed
 *
 * A unit has the most haste of its records, and of the answers that wait for it.
 *
 * Threads: each worker has its own state.
 */
#pragma once

#include "run/commit.h"

/* For the records that this worker writes from now on. core/storage/durable.h says which have less than HASTE_NORMAL. */
void journal_set_haste(Haste haste);

/* For the unit of this turn, if a client relies on it without an answer, as after DISCONNECT. */
void journal_hurry(void);

/* ---- for journal.c ---- */

void haste_add_record(void); /* to the open unit */

/* An answer waits for this unit, which may be the open one. `haste` is HASTE_GROUP or HASTE_NOW. */
void haste_add_answer(uint64_t unit, Haste haste);

/* The open unit is appended with this number. Returns its haste. */
Haste haste_end_unit(uint64_t unit);
