/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_limits.c - the limits that apply to one session
 *
 * They follow from the client identifier and the user name, which a session never changes. So nothing
 * is stored for them, and a session that is restored or moved has the limits that its node gives it.
 */
#include "session/dead_queue.h"
#include "session/inspect.h"
#include "session/session_priv.h"

const ClientLimits *
session_limits(const Session *session)
{
	const Limits *limits = core_limits();

	if (session->rule_found_in != limits->n_reloads + 1) {
		Session    *cache = (Session *) session;
		const char *owner = dead_letters_get_owner(session);
		const char *name = owner != NULL ? owner : session->owner.client_id;

		cache->rule = (uint8_t) limits_find_rule(limits, name, session->owner.username,
		                                         session_rules(session)->has_user);
		cache->rule_found_in = limits->n_reloads + 1;
	}
	return limits_of_rule(limits, session->rule);
}

uint32_t
session_get_max_in_flight(const Session *session)
{
	return MIN(session->client_receive_maximum,
	           session_max_inflight(session, session_limits(session)));
}

const char *
session_get_window_limit(const Session *session)
{
	const ClientLimits *limits = session_limits(session);
	uint64_t            max_bytes = session_max_inflight_bytes(session, limits);

	if (session->outlet == NULL)
		return NULL;
	if (session->window.n_quota >= session->client_receive_maximum)
		return session->qos2_maximum != 0 ? "the limit for QoS 2 with MQTT 3"
		                                  : "the client's Receive Maximum";
	if (session->window.n_in_flight >= session_max_inflight(session, limits))
		return CLIENT_LIMIT_NAME(limits, max_inflight);
	if (max_bytes == 0 || session->window.bytes < max_bytes)
		return NULL;
	return max_bytes == limits->max_inflight_bytes
	               ? CLIENT_LIMIT_NAME(limits, max_inflight_bytes)
	               : "limits.memory_limit";
}

/* It is meant for a fleet. Backends are few, and may acknowledge only whole batches. */
bool
session_is_at_slow_start(const Session *session)
{
	return session->client != NULL && !client_is_inside(session->client) &&
	       session->window.n_in_flight > session->client->n_sent / SLOW_START_PART &&
	       !session->is_member && session_limits(session) == &core_limits()->of_others &&
	       queue_can_seal(&session->queue);
}

/* Fewer bytes in flight than this are the usual traffic, and would free next to nothing. */
#define BACKLOG_BYTES ((size_t) 1024 * 1024)

bool
session_holds_backlog(const Session *session)
{
	return (session->is_durable || session->is_member) &&
	       (session_get_window_limit(session) != NULL ||
	        session->window.bytes >= BACKLOG_BYTES);
}
