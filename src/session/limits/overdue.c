/* SPDX-License-Identifier: Apache-2.0 */
/* overdue.c - messages in flight whose deadline has passed */
#include "session/limits/overdue.h"

#include "core/common/core.h"
#include "core/message/deadline.h"
#include "session/limits/drops.h"

bool
overdue_drop(Session *session, InFlight *flight)
{
	const VmqMsg *msg = flight->delivery.msg;

	if (msg == NULL || !deadline_has_passed(msg_properties(msg), msg->expires_ms))
		return false;
	drops_note(session, 1, msg, DEADLINE_PASSED, false);
	return session_take_back(
		session, flight,
		(DropReason){DEADLINE_PASSED, core.counters.dropped_expired, VMQ_OUTCOME_EXPIRED});
}
