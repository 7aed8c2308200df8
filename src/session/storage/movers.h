/* SPDX-License-Identifier: Apache-2.0 */
/*
 * movers.h - which sessions have moved to or from this worker while a backup runs
 *
 * A backup visits one node after the other, so a session that moves could be seen twice or never.
 * While a backup watches, each worker lists the sessions whose moves begin or end there. The backup
 * leaves these out of its visit, and then asks all nodes for each until one has it at rest. The
 * command "withdraw" does the like.
 *
 * Threads: the worker of the sessions, unless a function says otherwise.
 */
#pragma once

#include "journal/backup.h"
#include "session/session.h"

/* Calls nest. The lists are dropped when nobody watches any more. Control. */
void movers_watch(void);
void movers_unwatch(void);
bool movers_are_watched(void);

/* A move of the session begins, goes on, or ends. Does nothing unless somebody watches. */
void movers_note(const Session *session);

/* The same, just before a session leaves. It sets Mover.has_left_clean, and movers_forget_clean() clears that for all. */
void movers_note_leaving(const Session *session);
void movers_forget_clean(void);

/* How often a member or the queue of a shared subscription was noted with messages to withdraw, on all workers. Any thread. */
uint64_t movers_count_of_groups(void);

/* Whether the session is leaving or arriving. */
bool movers_is_moving(const Session *session);

/* Whether it is, or has been noted. */
bool movers_has(const Session *session);

/* More than limits.max_backup_moves: the list is not complete, and the backup fails. */
bool movers_are_too_many(void);

/* The key with the number `i`, in the order in which they were listed; NULL: there are no more. */
const char *movers_get_key(unsigned i);

typedef struct {
	const Session *at_rest; /* it is here, with all its messages; NULL: it is not */
	const char    *client_id;
	bool           is_moving;
	bool           has_left_clean; /* at its last leaving, it had no message to withdraw */
	unsigned       n_notes; /* rises whenever a move begins or ends; 0: it is not listed */
} Mover;

Mover movers_find(const char *key);
