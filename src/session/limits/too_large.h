/* SPDX-License-Identifier: Apache-2.0 */
/*
 * too_large.h - messages that exceed the Maximum Packet Size of their client
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* Notes the loss, or makes a dead letter of a job. */
void too_large_note(Session *session, const Delivery *delivery);

/* The same for a message in flight, which then counts as delivered [MQTT-3.1.2-25]. */
void too_large_drop(Session *session, InFlight *flight);

/* The same after the client has reconnected with a lower limit, but a job with QoS 1 returns to its group. */
void too_large_return(Session *session, InFlight *flight);
