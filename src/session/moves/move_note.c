/* SPDX-License-Identifier: Apache-2.0 */
/* move_note.c - what the journal keeps for the plugin while a session arrives: see <vibemq/move.h> */
#include "session/session_priv.h"

#include "journal/journal.h"

typedef struct {
	VmqAddr       session;
	VmqInvokeFunc write;
	void         *data; /* of the move */
} Due;

static _Thread_local GArray *due; /* of Due, for the open unit; NULL: none */

void
session_set_note(Session *session, GBytes *note)
{
	if (session->note == NULL && note == NULL)
		return;
	g_clear_pointer(&session->note, g_bytes_unref);
	session->note = note;
	session_write_note(session);
}

void
vmq_session_note(VmqAddr addr, VmqBytes note)
{
	Session *session = session_find_at(addr);

	if (session != NULL)
		session_set_note(session, g_bytes_new(note.data, note.size));
}

static void
write_due(void)
{
	g_autoptr(GArray) all = g_steal_pointer(&due);

	for (guint i = 0; i < all->len; i++) {
		const Due     *one = &g_array_index(all, Due, i);
		const Session *session = session_find_at(one->session);

		if (session != NULL && session->move != NULL && session->move->data == one->data)
			one->write(one->data);
	}
}

void
vmq_session_note_later(VmqAddr addr, VmqInvokeFunc write)
{
	Session *session = session_find_at(addr);

	if (session == NULL || session->move == NULL)
		return;
	/* The first note opens the unit, so that whoever waits for the journal waits for all of them. */
	if (!journal_is_open() || !journal_is_writing() || !session->is_durable) {
		write(session->move->data);
		return;
	}
	if (due == NULL) {
		due = g_array_new(FALSE, FALSE, sizeof(Due));
		journal_wait_for_unit_end(write_due);
	}
	g_array_append_val(due, ((Due){addr, write, session->move->data}));
	session->unit = journal_unit();
}
