/* SPDX-License-Identifier: Apache-2.0 */
/* complete.c - ends the delivery of a message in flight */
#include "session/session_priv.h"

void
session_complete(Session *session, InFlight *flight)
{
	if (session_is_written(session, flight))
		session_write_done(session, flight);
	if (G_UNLIKELY(session->is_member))
		failure_note_done(session, &flight->delivery);
	if (G_UNLIKELY(session->rare->n_maybe_sent > 0)) /* the rest found no room in the window */
		session_change_rare(session)->n_maybe_sent = 0;
	window_complete(&session->window, flight);
}
