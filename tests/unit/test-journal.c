/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/journal.h"
#include "run/worker.h"
#include "unit.h"

#include <vibemq/journal.h>

static bool
on_commit(void *store, const VmqBytes *units, size_t *n)
{
	(void) store;
	(void) units;
	(void) n;
	return true;
}

static const VmqJournalOps ops = {.commit = on_commit};

/* Whether what has just come may be acknowledged. The answers do not wait for commits. */
static bool
may_acknowledge(void)
{
	return vmq_journal_is_safe(vmq_journal_mark());
}

START_TEST(what_comes_after_the_journal_was_stopped_is_never_safe)
{
	uint64_t mark;

	workers_start(1);
	ck_assert(may_acknowledge()); /* there is no journal */
	ck_assert(vmq_journal_open(NULL, &ops, NULL, 1000));
	ck_assert(may_acknowledge());
	mark = vmq_journal_mark();
	journal_stop();
	ck_assert(vmq_journal_is_safe(mark));
	ck_assert(!may_acknowledge());
	journal_close();
	workers_stop();
}
END_TEST

static uint64_t completed_unit;

static void
complete(void)
{
	uint64_t before = journal_bytes();

	ck_assert_uint_eq(completed_unit, 0);
	completed_unit = journal_unit();
	journal_write(&(Record){.type = RECORD_NOTE});
	ck_assert_uint_gt(journal_bytes(), before);
}

static void
check_completed_by(void (*end)(void))
{
	uint64_t unit = journal_unit();

	completed_unit = 0;
	journal_write(&(Record){.type = RECORD_NOTE});
	journal_wait_for_unit_end(complete);
	ck_assert_uint_eq(completed_unit, 0);
	end();
	ck_assert_uint_eq(completed_unit, unit);
}

START_TEST(a_unit_that_ends_within_a_turn_gets_its_last_records)
{
	workers_start(1);
	ck_assert(vmq_journal_open(NULL, &ops, NULL, 1000));
	check_completed_by(journal_end_round);
	check_completed_by(journal_stop);
	vmq_invoke(0, g_free, NULL, NULL); /* the turn must end before the journal is closed */
	g_main_context_iteration(NULL, TRUE);
	journal_close();
	workers_stop();
}
END_TEST

UNIT_MAIN("journal", what_comes_after_the_journal_was_stopped_is_never_safe,
          a_unit_that_ends_within_a_turn_gets_its_last_records)
