/* SPDX-License-Identifier: Apache-2.0 */
/* overdue.c - messages in flight whose deadline has passed */
#include "session/limits/overdue.h"

#include "core/common/core.h"
#include "core/message/deadline.h"
#include "session/limits/drops.h"
#include "session/outcomes/report.h"

bool
overdue_drop(Session *session, InFlight *flight)
{
	const VmqMsg *msg = flight->delivery.msg;

	if (msg == NULL || !deadline_has_passed(msg_properties(msg), msg->expires_ms))
		return false;

	bool needs_pubrel = flight->delivery.qos == 2 && !flight->is_unsent;

	vmq_counter_add(core.counters.dropped_expired, 1);
	drops_note(session, 1, msg, DEADLINE_PASSED, false);
	outcome_report(session, &flight->delivery,
	               (VmqOutcome){VMQ_OUTCOME_EXPIRED, .why = DEADLINE_PASSED,
	                            .was_sent = !flight->is_unsent});
	if (needs_pubrel) {
		session_write_id(session, RECORD_ACCEPTED, flight->packet_id);
		window_release_msg(&session->window, flight);
	} else {
		session_complete(session, flight);
	}
	return !needs_pubrel;
}
