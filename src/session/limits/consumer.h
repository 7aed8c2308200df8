/* SPDX-License-Identifier: Apache-2.0 */
/*
 * consumer.h - a session as the verdict sees it: its name, how long its messages wait, and its losses
 *
 * Groups, exports and bridges are *services*, which are expected to take their messages at all
 * times, and so is a client that limits.clients calls important. Any other client is expected to only while
 * it is connected, and only if it has a persistent session or is a member of a group.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session.h"

#include <internal/losses.h>

VmqConsumer consumer_of(const Session *session);
VmqConsumer consumer_of_service(const char *queue); /* such as "$export/db" */

/*
 * The broker has refused a message, and its publisher may take that for success. Any client can cause
 * that, so it changes the verdict only for an important one. `why` is static.
 */
void consumer_note_discard(const Session *publisher, const char *why);

/* Whether its late messages change the health status. */
bool consumer_is_watched(const Session *session);

typedef struct {
	uint32_t n_in_flight;
	int64_t  oldest_s; /* queued or in flight; 0: there is none */
	uint32_t group;    /* of the oldest message; 0: it is no job */
} Unacknowledged;

/* The measure that all commands show. With a `group` it counts only its jobs, and reads the whole window. */
Unacknowledged consumer_measure(const Session *session, uint32_t group);

typedef struct {
	int64_t  waited_ms; /* the part of the oldest message's age that counts for the verdict */
	uint32_t group;     /* a client has that message as a member of this group; 0: of none */
	bool     is_service;
	bool     is_away;        /* an important client that is not connected */
	bool     is_catching_up; /* the message is older than the client's connection */
} ConsumerWait;

/* If the broker holds the client up now, the `passed_ms` since the last call never count. */
ConsumerWait consumer_sample_wait(Session *session, int64_t passed_ms);
