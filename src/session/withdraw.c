/* SPDX-License-Identifier: Apache-2.0 */
/* withdraw.c - takes back the messages with certain topics that a session holds outside its queue */
#include "session/withdraw.h"

#include "queue/sift.h"
#include "session/burst/burst.h"
#include "session/for_plugins.h"

/* No `filter` and a `group` of 0 each stand for all. */
static Withdrawn
take_back(Session *session, const char *filter, uint32_t group, bool is_dry)
{
	Withdrawn result = {0};
	g_autoptr(GArray) ids = NULL;
	uint32_t i = 0;

	if (session->has_deferred && filter != NULL)
		result.n_withdrawn =
			burst_drop_matching(session, filter, is_dry ? NULL : &DROP_WITHDRAWN);
	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;) {
		if (flight->delivery.msg == NULL ||
		    (group != 0 &&
		     !(flight->delivery.is_shared && flight->delivery.group == group)) ||
		    (filter != NULL && !sift_matches(filter, flight->delivery.msg)))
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
		session_take_back(session,
		                  window_find(&session->window, g_array_index(ids, uint16_t, i)),
		                  DROP_WITHDRAWN);
	if (!is_dry && result.n_withdrawn > 0 && session->outlet != NULL)
		session_pump_later(session);
	return result;
}

Withdrawn
session_withdraw(Session *session, const char *filter, bool is_dry)
{
	return take_back(session, filter, 0, is_dry);
}

Withdrawn
session_withdraw_in_flight(Session *session, uint32_t group)
{
	return take_back(session, NULL, group, false);
}
