/* SPDX-License-Identifier: Apache-2.0 */
/* haste.c - how soon the units of a worker are to be committed */
#include "journal/haste.h"

#include "journal/follow.h"

static _Thread_local struct {
	Haste    of_records; /* journal_set_haste() */
	Haste    of_unit;    /* the open one */
	uint64_t n_appended;
	uint64_t n_hurried; /* so many of the first units are written without a delay */
	uint64_t n_grouped; /* so many are written with the next group commit at the latest */
} mine = {.of_records = HASTE_NORMAL};

void
journal_set_haste(Haste haste)
{
	/* A replica must have the same units as the disk, so none may be thinned out. */
	mine.of_records = haste == HASTE_SPARING && follow_exists() ? HASTE_SOON : haste;
}

void
journal_hurry(void)
{
	mine.of_unit = HASTE_NOW;
}

void
haste_add_record(void)
{
	mine.of_unit = MAX(mine.of_unit, mine.of_records);
}

void
haste_add_answer(uint64_t unit, Haste haste)
{
	if (unit > mine.n_appended) {
		mine.of_unit = MAX(mine.of_unit, haste);
	} else if (unit > mine.n_hurried && (haste == HASTE_NOW || unit > mine.n_grouped)) {
		mine.n_hurried = mine.n_appended;
		commit_hurry();
	}
}

Haste
haste_end_unit(uint64_t unit)
{
	/* To wait long is worth it where a commit costs several nodes a sync. */
	Haste haste = mine.of_unit == HASTE_NORMAL && !follow_exists() ? HASTE_GROUP : mine.of_unit;

	if (haste == HASTE_GROUP)
		mine.n_grouped = unit;
	else if (haste == HASTE_NOW)
		mine.n_hurried = unit;
	mine.n_appended = unit;
	mine.of_unit = HASTE_SPARING;
	return haste;
}
