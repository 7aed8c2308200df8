/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loan.h - messages that travel once for many sessions: see "loans" in <vibemq/move.h>
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* The session has been described: ends what vmq_session_lend() has begun. */
void loan_end_lending(void);

/*
 * A new reference to the loan that a stored message names, or else to its own object. NULL: this node does not
 * hold that loan, which is logged.
 */
VmqMsg *loan_resolve(const ImageMessage *stored);

/* Whether the journal has the content of all loans that are held. */
bool loans_are_written(void);
