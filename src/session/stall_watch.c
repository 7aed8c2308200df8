/* SPDX-License-Identifier: Apache-2.0 */
/* stall_watch.c - lets the sessions of a worker send again when a stall of the journal begins or ends */
#include "session/stall_watch.h"

#include "journal/journal.h"

static _Thread_local bool      was_stalled;
static _Thread_local StallFunc on_change;

static void
tell(Session *session)
{
	on_change(session, was_stalled);
}

/* A stall changes what can be sent, when it begins and when it ends. */
static void
on_journal(JournalWait *wait)
{
	(void) wait;
	if (was_stalled == journal_is_stalled())
		return;
	was_stalled = !was_stalled;
	sessions_foreach(tell);
}

static _Thread_local JournalWait stall_watch = {.on_safe = on_journal};

void
stall_watch_note_resumed(Session *session, StallFunc func)
{
	on_change = func;
	session->was_in_stall |= journal_is_stalled();
	if (journal_is_open() && stall_watch.next == NULL) {
		was_stalled = journal_is_stalled();
		journal_wait(&stall_watch);
	}
}
