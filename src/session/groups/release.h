/* SPDX-License-Identifier: Apache-2.0 */
/*
 * release.h - asks the shared groups of a session whether a drain or a rebalance may disconnect its client
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session.h"

/* If this returns true, the caller must close the connection. route/last_member.h has the rule. */
bool session_release_from_groups(const Session *session);
