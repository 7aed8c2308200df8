/* SPDX-License-Identifier: Apache-2.0 */
/*
 * send_room.h - whether the window and the connection of a client take one more message; only send.c includes this
 *
 * Threads: the worker of the session, which must be connected.
 */
#pragma once

#include "journal/journal.h"
#include "session/session_priv.h"

/* Whether a message that is in flight already can be sent again. */
static inline bool
has_room(const Session *session)
{
	return session->window.n_quota < session->client_receive_maximum &&
	       session->window.n_quota <
	               session_max_inflight(session, session_limits_fast(session)) &&
	       session->outlet->has_room(session->conn);
}

/*
 * Whether one more message can be in flight. A message whose PUBREL was sent on an earlier
 * connection does not count against the client's Receive Maximum, but it still uses a packet
 * identifier.
 */
static inline bool
has_room_in_window(const Session *session)
{
	const ClientLimits *limits = session_limits_fast(session);
	uint64_t            max_bytes = session_max_inflight_bytes(session, limits);

	return session->window.n_quota < session->client_receive_maximum &&
	       (session->window.n_in_flight < limits->max_inflight ||
	        session->window.n_in_flight < session_max_inflight(session, limits)) &&
	       (max_bytes == 0 || session->window.bytes < max_bytes);
}

static inline bool
has_room_for_new(const Session *session)
{
	return has_room_in_window(session) && session->outlet->has_room(session->conn);
}

/*
 * It cannot leave before the journal has its packet identifier. So during a stall it stays in the queue,
 * where it takes no room in the window, and the others pass it.
 */
static inline bool
waits_for_disk(const Session *session, uint8_t qos)
{
	return journal_is_stalled() && qos == 2 && session->is_durable;
}

/* The window may stay full as long as the stall lasts, so QoS 0 must not wait for what needs room there. */
static inline bool
is_jammed(const Session *session)
{
	return journal_is_stalled() &&
	       !(window_is_all_sent(&session->window) && has_room_for_new(session));
}
