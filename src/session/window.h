/* SPDX-License-Identifier: Apache-2.0 */
/*
 * window.h - the QoS 1 and 2 messages in flight to a client, in the order they were sent
 *
 * A message is in flight from its first PUBLISH to its PUBACK or PUBCOMP. If the connection ends in
 * between, the message stays in flight and is sent again on the next connection.
 *
 * Owner:   one session.        Threads: the session's worker only.
 * Memory:  holds each delivery until it is complete, and a QoS 2 message until PUBREC.
 */
#pragma once

#include "queue/delivery.h"

typedef struct {
	Delivery delivery; /* msg is NULL after PUBREC: then PUBREL is sent and PUBCOMP awaited */
	uint32_t since_s;  /* as Delivery.queued_s, which ends with PUBREC; 0: not known */
	uint16_t packet_id;
	bool     is_sent    : 1; /* on the present connection */
	bool     uses_quota : 1; /* counts against the client's Receive Maximum */
	bool     is_unsent  : 1; /* the client cannot have it: see session_not_sent() */
	bool is_complete    : 1; /* and only waits until all messages before it are complete, too */
} InFlight;

typedef struct {
	InFlight *ring; /* `room` entries, a power of two; NULL while empty */
	uint32_t  head, n, room;
	uint32_t  n_in_flight;  /* entries that are not complete */
	uint32_t  n_sent;       /* of these, sent on the present connection */
	uint32_t  n_quota;      /* of these, counted against Receive Maximum */
	uint32_t  first_unsent; /* all entries before this index are complete or sent */
	uint32_t  first_position; /* counts the entries that were removed at the front */
	size_t    bytes;        /* of the messages */

	uint16_t last_id;     /* the packet identifier that was used last */
	bool     has_wrapped; /* identifiers have reached the first one in flight again */

	struct WindowIndex *index; /* of the packet identifiers; NULL until it is needed */
} Window;

void window_clear(Window *window);

/* Takes the delivery and gives it a packet identifier that is not in use. */
InFlight *window_add(Window *window, Delivery delivery);

/*
 * For a session that existed before the broker was restarted: takes a delivery that was sent with
 * this packet identifier. Its msg is NULL if PUBREC has come.
 */
void window_restore(Window *window, Delivery delivery, uint16_t packet_id);

/* NULL if no message with this identifier is in flight. */
InFlight *window_find(Window *window, uint16_t packet_id);

/* After PUBREC the client owns the message [MQTT-4.3.3-5], and only the identifier stays in use. */
void window_release_msg(Window *window, InFlight *flight);

/* After PUBACK, PUBCOMP or a failure: the identifier can be used again. */
void window_complete(Window *window, InFlight *flight);

/* There is a new connection, on which nothing was sent yet. */
void window_rewind(Window *window);

void window_mark_sent(Window *window, InFlight *flight);
void window_mark_unsent(Window *window, InFlight *flight); /* its packet was taken back */

static inline bool
window_is_all_sent(const Window *window)
{
	return window->n_sent == window->n_in_flight;
}

/* The oldest message that was not sent on this connection; NULL if there is none. */
InFlight *window_next_unsent(Window *window);

/*
 * Iterates over all messages in flight. *i is 0 at first; returns NULL at the end. Only
 * window_mark_sent() may change the window meanwhile.
 */
InFlight *window_next(const Window *window, uint32_t *i);
