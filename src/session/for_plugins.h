/* SPDX-License-Identifier: Apache-2.0 */
/*
 * for_plugins.h - what plugins need from the session of a connected client
 *
 * Threads: the session's worker.
 */
#pragma once

#include "session/session.h"

#include <vibemq/hooks.h>

typedef struct {
	VmqAccess access;
	bool      is_denied;   /* it may still be tolerated */
	bool      is_admitted; /* by session_admit_filter() */
} FilterRight;

/* The two halves of session_subscribe(). Between them, the QoS may be lowered. False: not authorized. */
bool      session_authorize_filter(Session *session, const SubscribeRequest *request,
                                   FilterRight *right);
VmqReason session_subscribe_authorized(Session *session, const SubscribeRequest *request,
                                       const FilterRight *right);

/* Applies the limits between the two halves. If it returns true, the second half cannot fail. */
bool session_admit_filter(Session *session, const SubscribeRequest *request, FilterRight *right);

/* Sends or queues a message for this client alone. Fails if the user is gone, or the disk is full. */
VmqReason session_send_direct(Session *session, const VmqDraft *draft);

/* Calls session_pump() at the end of the turn. */
void session_pump_later(Session *session);
