/* SPDX-License-Identifier: Apache-2.0 */
/* waits.c - those on a worker that wait for its open unit to end, or for its units to become safe */
#include "journal/waits.h"

#include "base/container.h"

#include <vibemq/journal.h>

/* GCC 14 does not see that journal_wake_waits() takes its local marks out of the ring again. */
#if __GNUC__ >= 12
#	pragma GCC diagnostic ignored "-Wdangling-pointer"
#endif

static _Thread_local JournalWait first;           /* a ring of those that wait, without this one */
static _Thread_local void (*complete_unit)(void); /* NULL: none */

void
journal_wait_for_unit_end(void (*complete)(void))
{
	g_assert(complete_unit == NULL);
	complete_unit = complete;
}

void
journal_complete_unit(void)
{
	void (*complete)(void) = complete_unit;

	complete_unit = NULL;
	if (complete != NULL)
		complete();
}

static void
insert_before(JournalWait *next, JournalWait *wait)
{
	wait->next = next;
	wait->prev = next->prev;
	wait->prev->next = wait;
	next->prev = wait;
}

void
journal_wait(JournalWait *wait)
{
	if (first.next == NULL)
		first.next = first.prev = &first;
	if (wait->next == NULL)
		insert_before(&first, wait);
}

void
journal_wait_stop(JournalWait *wait)
{
	if (wait->next == NULL)
		return;
	wait->next->prev = wait->prev;
	wait->prev->next = wait->next;
	wait->next = wait->prev = NULL;
}

/*
 * on_safe() may remove any of those that wait, so a mark moves through the ring. It may also add some,
 * even itself again: these come behind `end`.
 */
void
journal_wake_waits(void)
{
	JournalWait mark = {0}, end = {0};

	if (first.next == NULL)
		return;
	insert_before(&first, &end);
	insert_before(first.next, &mark);
	while (mark.next != &end) {
		JournalWait *wait = mark.next;

		journal_wait_stop(&mark);
		insert_before(wait->next, &mark);
		wait->on_safe(wait);
	}
	journal_wait_stop(&mark);
	journal_wait_stop(&end);
}

struct VmqJournalWatch {
	JournalWait   wait;
	VmqInvokeFunc func;
	void         *data;
};

static void
on_watched(JournalWait *wait)
{
	VmqJournalWatch *watch = container_of(wait, VmqJournalWatch, wait);

	watch->func(watch->data);
}

VmqJournalWatch *
vmq_journal_watch_new(VmqInvokeFunc func, void *data)
{
	VmqJournalWatch *watch = g_new0(VmqJournalWatch, 1);

	watch->wait.on_safe = on_watched;
	watch->func = func;
	watch->data = data;
	journal_wait(&watch->wait);
	return watch;
}

void
vmq_journal_watch_free(VmqJournalWatch *watch)
{
	if (watch == NULL)
		return;
	journal_wait_stop(&watch->wait);
	g_free(watch);
}
