/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overdue.h - messages in flight whose deadline (core/message/deadline.h) has passed
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/*
 * Call it before a message is sent again. Drops the message if its deadline has passed. Returns true
 * if `flight` has ended. With QoS 2 it stays without its message: the client may know the packet
 * identifier, and needs PUBREL.
 */
bool overdue_drop(Session *session, InFlight *flight);
