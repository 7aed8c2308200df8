/* SPDX-License-Identifier: Apache-2.0 */
/* complete.c - ends the delivery of a message in flight */
#include "session/outcomes/report.h"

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

bool
session_take_back(Session *session, InFlight *flight, DropReason reason)
{
	vmq_counter_add(reason.counter, 1);
	outcome_report(
		session, &flight->delivery,
		(VmqOutcome){reason.outcome, .why = reason.name, .was_sent = !flight->is_unsent});
	if (flight->delivery.qos == 1 || flight->is_unsent) {
		session_complete(session, flight);
		return true;
	}
	session_write_id(session, RECORD_ACCEPTED, flight->packet_id);
	window_release_msg(&session->window, flight);
	return false;
}
