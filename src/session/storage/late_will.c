/* SPDX-License-Identifier: Apache-2.0 */
/*
 * late_will.c - wills that are only in memory until the journal has room for them
 *
 * Most devices have a will, so a full disk that refused it would lock them out. Nor can it take the
 * reserve, which is for acknowledgements: any number of devices may come, and each may leave a message.
 * The announcement of a connection (events.h) is treated like a will.
 */
#include "session/session_priv.h"

#include "journal/journal.h"
#include "run/worker.h"

#include <vibemq/log.h>

/* So many are written at a time. */
#define AT_ONCE  200
#define PAUSE_MS 5
#define FULL_MS  500

static _Thread_local GQueue late = G_QUEUE_INIT; /* of Session */
static _Thread_local Timer  timer;

void
session_forget_late_will(Session *session)
{
	if (session->rare->late_will == NULL)
		return;
	g_queue_delete_link(&late, g_steal_pointer(&session_change_rare(session)->late_will));
	if (late.length == 0)
		worker_stop_timer(worker_here(), &timer);
}

static bool
leaves_message(const Session *session)
{
	return session->will != NULL || session->rare->announcement != NULL;
}

/* Returns false if there is no room. */
static bool
write_first(void)
{
	Session *session = late.head->data;

	if (!journal_has_room(will_bytes(session->will), true))
		return false;
	session_forget_late_will(session);
	if (!leaves_message(session))
		return true;
	session->has_kept_will = !session->is_durable;
	session_write_state(session);
	session_write_will(session);
	return true;
}

static void
on_timer(Timer *unused)
{
	bool has_room = true;

	(void) unused;
	for (unsigned i = 0; i < AT_ONCE && late.length > 0 && has_room; i++)
		has_room = write_first();
	if (late.length > 0)
		worker_set_timer(worker_here(), &timer,
		                 vmq_now_ms() + (has_room ? PAUSE_MS : FULL_MS));
}

static void
defer(Session *session)
{
	timer.func = on_timer;
	if (late.length == 0)
		worker_set_timer(worker_here(), &timer, vmq_now_ms() + FULL_MS);
	g_queue_push_tail(&late, session);
	session_change_rare(session)->late_will = late.tail;
	journal_count_deferred();
	vmq_warn_limited(60000, "journal",
	                 "the %s of client=%s is only in memory until the disk of the journal has "
	                 "room for it: a crash loses it. Free some space",
	                 session->will != NULL ? "will" : "disconnect event",
	                 session->owner.client_id);
}

void
session_place_will(Session *session)
{
	bool is_wanted = leaves_message(session) && journal_is_open();
	bool is_late = is_wanted && journal_is_full();

	session_forget_late_will(session);
	session->has_kept_will = is_wanted && !is_late && !session->is_durable;
	if (is_late)
		defer(session);
}

void
session_rewrite_will(Session *session)
{
	if (will_is_denied(session->will) || !journal_is_open() || !journal_is_full())
		session_write_will(session);
	else if (session->rare->late_will == NULL)
		defer(session);
}
