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

#include "session/rights.h"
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
