/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inspect.h - what operators see of sessions, and can do to them
 *
 * Threads: the worker of the sessions.
 * Memory:  what is returned is valid until the end of the turn.
 */
#pragma once

#include "session/kind.h"
#include "session/session.h"

typedef struct {
	SessionOwner     owner;
	SessionKind      kind;
	const VmqClient *client;  /* NULL: not connected */
	int64_t          away_ms; /* since then */
	const char      *listener; /* where it was connected last, interned; NULL: not known */
	uint32_t         expiry_s;
	uint32_t         n_filters, n_in_flight, n_queued;
	uint64_t         queued_bytes;
	uint64_t         n_dropped; /* messages that the client did not get */
	bool             has_will;
	bool             is_durable; /* it survives a restart */
	bool             is_moving;  /* between nodes */
	bool is_throttled; /* nothing is read from the client, because a receiver is slow */
	bool is_reading;   /* it takes what it is sent */
} SessionInfo;

const VmqClient *session_find_client(const SessionOwner *owner); /* NULL: it is not connected */

SessionInfo session_inspect(const Session *session);

typedef struct {
	uint64_t messages, bytes; /* the bytes are those of payloads */
} SessionTraffic;

/*
 * How much the client has sent and got per second since the last call. After a call within half a
 * second, it is the same result again: several operators may look at once.
 */
SessionTraffic session_measure_rate(Session *session);

/* Whether a message with QoS 0 could wait if the client does not take it now: see burst.h. */
bool session_can_defer(const Session *session);

/* The option that forbids one more message in the queue; NULL: there is room. */
const char *session_get_exceeded_limit(const Session *session);

/* Whether the quotas let the client subscribe to this filter, which it may have already. */
bool session_has_room_for_filter(const Session *session, const char *filter);

/* The limit that forbids one more message in flight; NULL: there is room, or no connection. */
const char *session_get_window_limit(const Session *session);

uint32_t session_get_max_in_flight(const Session *session); /* of a connected client */

/* How many messages its queue takes now; 0: no limit. */
uint32_t session_get_max_queued(const Session *session);

/*
 * Finds the subscription that follows the filter `after` in the order of strcmp(), or the first one if that
 * is NULL. Returns false if there is none.
 */
bool session_next_filter(const Session *session, const char *after, SubscribeRequest *subscription);

/* A message that the client did not get. */
typedef struct {
	char        topic[80]; /* or its beginning */
	const char *why;
	int64_t     at_ms; /* as vmq_now_ms() */
} SessionDrop;

/* The last ones, with the newest first. `i` counts from 0. NULL: there are no more. */
const SessionDrop *session_get_drop(const Session *session, unsigned i);
uint64_t           session_count_drops(const Session *session); /* all, also from segments */

/* Closes the connection with Administrative action. `ends`: and ends the session, connected or not. */
void session_kick(Session *session, bool ends);

/* The same for a client that is connected and banned: without its will. `why` is a static string. */
void session_expel(Session *session, const char *why);
