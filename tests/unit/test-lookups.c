/* SPDX-License-Identifier: Apache-2.0 */
#include "ownership/lookups.h"
#include "unit.h"

static uint64_t
begin(Lookups *lookups, uint64_t last, unsigned n)
{
	uint64_t batch = lookups_begin(lookups);

	lookups_set_last(lookups, last);
	for (unsigned i = 0; i < n; i++)
		lookups_add(lookups);
	ck_assert(lookups_done(lookups, batch));
	return batch;
}

START_TEST(a_batch_waits_for_those_before_it)
{
	Lookups  lookups = {0};
	uint64_t first = begin(&lookups, 10, 2), second = begin(&lookups, 20, 1), claim;

	ck_assert(lookups_done(&lookups, second));
	ck_assert(lookups_done(&lookups, first));
	ck_assert(!lookups_take(&lookups, &claim));
	ck_assert(lookups_done(&lookups, first));
	ck_assert(lookups_take(&lookups, &claim) && claim == 10);
	ck_assert(lookups_take(&lookups, &claim) && claim == 20);
	ck_assert(!lookups_take(&lookups, &claim));
}
END_TEST

START_TEST(late_results_of_dropped_batches_are_ignored)
{
	Lookups  lookups = {0};
	uint64_t old = begin(&lookups, 10, 1), new, claim;

	lookups_drop(&lookups);
	new = begin(&lookups, 20, 1);
	ck_assert(!lookups_done(&lookups, old));
	ck_assert(!lookups_take(&lookups, &claim));
	ck_assert(lookups_done(&lookups, new));
	ck_assert(lookups_take(&lookups, &claim) && claim == 20);
}
END_TEST

UNIT_MAIN("lookups", a_batch_waits_for_those_before_it, late_results_of_dropped_batches_are_ignored)
