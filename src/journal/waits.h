/* SPDX-License-Identifier: Apache-2.0 */
/* waits.h - those on a worker that wait for its open unit to end, or for its units to become safe */
#pragma once

/*
 * Calls on_safe() whenever more units of this worker have become safe, or a stall begins or ends,
 * until the struct is removed. It may remove itself and others; what it adds is called the next time.
 * The struct belongs to the caller; all zeros: it does not wait.
 */
typedef struct JournalWait JournalWait;
struct JournalWait {
	JournalWait *next, *prev;
	void (*on_safe)(JournalWait *wait);
};

void journal_wait(JournalWait *wait);      /* does nothing if it waits already */
void journal_wait_stop(JournalWait *wait); /* does nothing if it does not wait */
void journal_wake_waits(void);             /* for journal.c and stall.c */

/*
 * While journal_is_writing(): complete() is called once, to add the last records to that unit, which can end before
 * the turn does. A worker has one such function.
 */
void journal_wait_for_unit_end(void (*complete)(void));
void journal_complete_unit(void); /* for journal.c */
