/* SPDX-License-Identifier: Apache-2.0 */
/*
 * withdraw.h - takes back the messages with certain topics that a session holds outside its queue
 *
 * These are the deferred messages of a burst, and those in flight that would be sent again. The queue
 * itself is left to queue/sift.h.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* The counter is that of "queue purge", so the loss is no failure for the health status. */
#define DROP_WITHDRAWN \
	((DropReason){"an operator has withdrawn it", core.counters.purged, VMQ_OUTCOME_WITHDRAWN})

typedef struct {
	uint64_t n_withdrawn;
	uint32_t n_in_flight; /* they match, but the present connection has them */
} Withdrawn;

/* With `is_dry`, it only counts. The session must not be moving otherwise. */
Withdrawn session_withdraw(Session *session, const char *filter, bool is_dry);

/* The same for all messages in flight, or only for the jobs of a `group` that is not 0. */
Withdrawn session_withdraw_in_flight(Session *session, uint32_t group);
