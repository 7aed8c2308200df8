/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h - tells plugins what has become of a session and of its messages (<vibemq/outcome.h>)
 *
 * Whatever takes a delivery from a session and gives it to nobody else has to report it. The queue does that for all
 * that it drops itself (QueueOps.on_outcome). No hook runs during these calls.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "core/plugins/outcome.h"
#include "session/session_priv.h"

/* Adds the receiver. `group` is the number of the message's shared subscription, or 0. */
void outcome_report_message(const Session *session, VmqOutcome outcome, uint32_t group);

/* Also adds the message. A delivery that only waits for PUBCOMP has had its outcome. */
#define outcome_report(session, delivery, ...)                                   \
	do {                                                                     \
		if (outcomes_are_on())                                           \
			outcome_report_delivery(session, delivery, __VA_ARGS__); \
	} while (0)

void outcome_report_delivery(const Session *session, const Delivery *delivery, VmqOutcome outcome);

static inline void
outcome_report_drop(const Session *session, const Delivery *delivery, const char *why)
{
	outcome_report(session, delivery, (VmqOutcome){VMQ_OUTCOME_DROPPED, .why = why});
}

void outcome_report_loss(const Session *session, const QueueLoss *loss);

/* The session is new on this node, or has got more filters from records. */
void outcome_report_load(const Session *session, VmqSessionCause cause);
