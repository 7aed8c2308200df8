/* SPDX-License-Identifier: Apache-2.0 */
/* too_large.c - messages that exceed the Maximum Packet Size of their client */
#include "session/limits/too_large.h"

#include "core/deliver.h"
#include "session/limits/drops.h"
#include "session/outcomes/report.h"

/* A group has chosen this member for the job although it is too large, so no other one takes it (route/choice.c). */
void
too_large_note(Session *session, const Delivery *delivery)
{
	const char *why = "larger than the client accepts";

	if (delivery->is_shared && failure_keep_too_large(session, delivery))
		return;
	drops_note(session, 1, delivery->msg, why,
	           !session_rules(session)->has_user || consumer_is_important(session));
	outcome_report_drop(session, delivery, why);
}

void
too_large_drop(Session *session, InFlight *flight)
{
	too_large_note(session, &flight->delivery);
	session_complete(session, flight);
}

/* No other member may get a job that was sent with QoS 2. */
void
too_large_return(Session *session, InFlight *flight)
{
	const Delivery *job = &flight->delivery;

	if (!job->is_shared || job->qos == 2 ||
	    !dispatch_take_census(core.router, job->group).has_members) {
		too_large_drop(session, flight);
		return;
	}

	g_autoptr(VmqMsg) msg = vmq_msg_ref(job->msg);
	uint32_t group = job->group;

	session_complete(session, flight);
	deliver_to_group(msg, group);
}
