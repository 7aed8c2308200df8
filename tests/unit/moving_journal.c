/* SPDX-License-Identifier: Apache-2.0 */
/* moving_journal.c - the nodes of moving.h have no journal, so nothing waits for one */
#include <vibemq/journal.h>
#include <vibemq/move.h>
#include <vibemq/sink.h>

bool
vmq_journal_is_full(void)
{
	return false;
}

bool
vmq_journal_exists(void)
{
	return false;
}

uint64_t
vmq_journal_mark(void)
{
	return 0;
}

bool
vmq_journal_is_safe(uint64_t mark)
{
	return mark == 0;
}

VmqJournalWatch *
vmq_journal_watch_new(VmqInvokeFunc func, void *data)
{
	(void) func;
	(void) data;
	return NULL;
}

void
vmq_journal_watch_free(VmqJournalWatch *watch)
{
	g_assert_null(watch);
}

/* ---- only needed with a journal ---- */

bool
vmq_journal_has_before(const VmqMsg *first, const VmqMsg *second)
{
	(void) first;
	(void) second;
	g_assert_not_reached();
}

void
vmq_sink_keep(VmqAddr sink, const char *name)
{
	(void) sink;
	(void) name;
	g_assert_not_reached();
}

void
vmq_sink_accept(VmqAddr sink, VmqMsg *msg, const VmqGrant *grant)
{
	(void) grant;
	vmq_sink_done(sink, msg, 0);
}

void
vmq_sink_done(VmqAddr sink, VmqMsg *msg, uint64_t number)
{
	(void) sink;
	(void) msg;
	(void) number;
	g_assert_not_reached();
}

void
vmq_session_note_later(VmqAddr session, void (*write)(void *data))
{
	(void) session;
	(void) write;
}
