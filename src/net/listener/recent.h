/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recent.h - the last connections of clients, and which clients connect again and again
 *
 * Each worker remembers the clients whose connections have ended last, also those without a session. A
 * client is *flapping* from its limits.flapping_count-th disconnect within one limits.flapping_window, until
 * a window passes with fewer. That is logged once, and with limits.flapping_ban_time the client is banned.
 * Clients at different mount points are different clients.
 * With limits.flapping_by_address, control counts the disconnects of each address instead.
 *
 * Threads: each worker has its own clients.
 * Memory:  bounded by limits.max_recent_clients. What is returned is valid until the end of the turn.
 */
#pragma once

#include "core/common/client.h"
#include "session/will_outcome.h"

/* The most connections that are remembered of a client. */
#define RECENT_ENDS 5

typedef struct {
	int64_t     at_ms;     /* as vmq_now_ms() */
	int64_t     lasted_ms; /* -1: the client was refused */
	bool        was_taken_over;
	uint32_t    n_refused; /* of the messages that it has published */
	const char *address, *why;
	const char *username, *mount; /* NULL: none */

	WillOutcome *will; /* NULL: it had none at its end */
} RecentEnd;

/*
 * A connection has ended; or a client that has sent CONNECT was refused. An end in a hidden outage
 * (outage.h) does not count as flapping, since a ban would outlast the outage.
 */
void recent_note_end(const VmqClient *client, const char *mount, VmqReason reason, const char *why,
                     uint32_t n_refused, bool is_outage, Session *session);
void recent_note_refusal(const VmqClient *client, const char *mount, const char *why);

/*
 * These list a connection by its host, after all other refusals: one that has sent no certificate although
 * one is required, one that a limit or its address has refused, and one that has failed before its login
 * was checked. The last function also counts it.
 */
void recent_note_uncertified(const char *address);
void recent_note_host(const char *address, const char *why);
void recent_note_failed_handshake(const char *address, const char *why);

/* Appends the RecentEnd that this worker has of an identifier, at up to 100 mount points, the newest first. */
void recent_collect(const char *client_id, GPtrArray *ends);

/* The last refusal of each client that this worker remembers, the newest first, until `each` is false. */
void recent_foreach_refused(bool (*each)(const char *client_id, const RecentEnd *end, void *data),
                            void *data);

/* Where recent_next() goes on. It begins as zeros, and is ended with recent_cursor_clear(). */
typedef struct {
	unsigned table;
	char    *client_id, *mount; /* of the last client that was returned */
} RecentCursor;

/*
 * Steps through the clients that this worker remembers; NULL: there are no more. Returns the last
 * connection or refusal of the client that is then in `cursor`. The cursor may be kept between turns.
 */
const RecentEnd *recent_next(RecentCursor *cursor);
void             recent_cursor_clear(RecentCursor *cursor);

typedef struct {
	const char      *client_id; /* NULL: an address is flapping */
	const char      *address;
	unsigned         n_connects; /* within one window */
	const RecentEnd *last;
} Flapping;

void recent_foreach_flapping(void (*each)(const Flapping *flapping, void *data), void *data);

/* When the workers have ended. */
void recent_stop(void);
