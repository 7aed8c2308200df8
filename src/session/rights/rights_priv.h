/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights_priv.h - what rights.c offers to the other files that implement rights.h
 *
 * The code that sends messages calls rights.c, which never calls it back. Whatever has to send, or to
 * change a shared group, is in these other files.
 *
 * Threads: the session's worker.
 */
#pragma once

#include "session/rights/rights.h"
#include "session/session_priv.h"

VmqAccess rights_access_of(const SubscribeRequest *subscription); /* it borrows the filter */

/* Counts a subscription that the client keeps, but that delivers nothing. */
void rights_count_muted(const Session *session, const char *filter);

/* ---- for service.c ---- */

void rights_drop_will(Session *session);

/* Ends or begins the hold, whichever the consent needs now. It never calls the outlet. */
void rights_update_hold(Session *session);

/* Applies an answer about a subscription, and returns its new state. It never calls the outlet. */
ConsentState rights_settle(Session *session, const char *filter, VmqRuling ruling);

/* ---- for review.c ---- */

/* The reviews of a worker. */
typedef struct {
	TurnTask task;
	GArray  *waiting; /* the VmqAddr of sessions */
	guint    n_taken; /* from the front of `waiting` */
	VmqAddr  current;
	char    *filter;     /* of the current session: the last one that was allowed */
	bool     is_walking; /* not all sessions have entered the epoch yet */
	uint64_t position;   /* of sessions_next() */
} Reviews;

extern _Thread_local Reviews reviews;

/* Sets the function of each worker's task. Control thread, before the first epoch. */
void rights_set_review_task(void (*run)(TurnTask *task));

void    rights_schedule(void);     /* the task runs at the end of the turn */
VmqAddr rights_take_waiting(void); /* a session must be waiting */
void    rights_set_state(Session *session, RightsState next);

/* Whether the plugins allow the access, also if the client is away. */
bool rights_ask(const Session *session, VmqAccess *access);
