/* SPDX-License-Identifier: Apache-2.0 */
/* withdraw.c - takes back the messages with certain topics that a session holds outside its queue */
#include "session/withdraw.h"

#include "session/burst/burst.h"
#include "session/for_plugins.h"
#include "session/outcomes/report.h"

#include <vibemq/broker.h>

/*
 * A client may know the packet identifier of a message with QoS 2, and would then discard the next
 * message that has it. So it gets a PUBREL.
 */
static void
withdraw_in_flight(Session *session, InFlight *flight)
{
	vmq_counter_add(DROP_WITHDRAWN.counter, 1);
	outcome_report(session, &flight->delivery,
	               (VmqOutcome){VMQ_OUTCOME_WITHDRAWN, .why = DROP_WITHDRAWN.name,
	                            .was_sent = !flight->is_unsent});
	if (flight->delivery.qos == 2 && !flight->is_unsent) {
		session_write_id(session, RECORD_ACCEPTED, flight->packet_id);
		window_release_msg(&session->window, flight);
	} else {
		session_complete(session, flight);
	}
}

Withdrawn
session_withdraw(Session *session, const char *filter, bool is_dry)
{
	Withdrawn result = {0};
	g_autoptr(GArray) ids = NULL;
	uint32_t i = 0;

	if (session->has_deferred)
		result.n_withdrawn =
			burst_drop_matching(session, filter, is_dry ? NULL : &DROP_WITHDRAWN);
	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;) {
		if (flight->delivery.msg == NULL ||
		    !vmq_filter_matches(filter, msg_topic(flight->delivery.msg)))
			continue;
		if (session->outlet != NULL && flight->is_sent) {
			result.n_in_flight++;
			continue;
		}
		if (ids == NULL)
			ids = g_array_new(FALSE, FALSE, sizeof(uint16_t));
		g_array_append_val(ids, flight->packet_id);
		result.n_withdrawn++;
	}
	for (i = 0; !is_dry && ids != NULL && i < ids->len; i++)
		withdraw_in_flight(session,
		                   window_find(&session->window, g_array_index(ids, uint16_t, i)));
	if (!is_dry && result.n_withdrawn > 0 && session->outlet != NULL)
		session_pump_later(session);
	return result;
}
