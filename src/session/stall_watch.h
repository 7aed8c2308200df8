/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stall_watch.h - lets the sessions of a worker send again when a stall of the journal begins or ends
 *
 * Threads: each worker has its own watch.
 */
#pragma once

#include "session/session_priv.h"

typedef void (*StallFunc)(Session *session, bool is_stalled);

/* The session has got its client. From the first call on, each change calls `func` for all sessions of the worker. */
void stall_watch_note_resumed(Session *session, StallFunc func);
