/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst_wait.h - how long the deferred messages of a burst (burst.h) may wait for a full window
 *
 * They wait rather than pass a queued message of their topic. That costs nothing while earlier messages wait to be
 * transmitted. The connection may be idle only for a small part of the burst's time, because the client may never
 * acknowledge.
 *
 * Owner:   a burst. A zeroed one has not waited.
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

typedef struct {
	Session *session;
	int64_t  since_ms;  /* 0: nothing waits */
	int64_t  wasted_ms; /* of all waits that ended with an idle connection */
	Timer    recheck;   /* nothing reports that the kernel has transmitted all */
} BurstWait;

/* In both, `burst_ms` is how long the burst has lasted. A wait makes the session try again soon. */
bool burst_wait_is_allowed(const BurstWait *self, int64_t burst_ms);
void burst_wait_begin(BurstWait *self, Session *session, int64_t burst_ms);

/* Precedes each try, also if nothing waits. The session must be connected. */
void burst_wait_end(BurstWait *self);

void burst_wait_clear(BurstWait *self);
