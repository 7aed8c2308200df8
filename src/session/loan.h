/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loan.h - large messages that moving sessions share: see "loans" in <vibemq/move.h>
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* The session has been described: ends what vmq_session_lend() has begun. */
void loan_end_lending(void);

typedef void (*LoanAdd)(Session *session, const ImageDelivery *stored);

/*
 * Calls `add` for a delivery from another node. If that names a loan, it has the lent message meanwhile, or
 * without `is_shared` a copy. A loan that this node does not hold is logged and skipped.
 */
void loan_resolve(Session *session, const ImageDelivery *stored, bool is_shared, LoanAdd add);

/* A copy that has no name in the journal yet. */
VmqMsg *loan_copy(const VmqMsg *msg);
