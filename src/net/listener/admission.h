/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admission.h - limits on connections, checked before a client has sent anything
 *
 * Threads: admission_start() and admission_stop() on control, while there are no listeners. The
 *          others on any worker; a connection may be released on another one than it was admitted.
 */
#pragma once

#include "net/listener/listener.h"

void admission_start(void);
void admission_stop(void);

/* Counts a connection. False if it exceeds a limit; this is logged, and the caller closes it. */
bool admission_acquire(Listener *listener, const char *address);

/*
 * A proxy has told the address of an admitted connection's client. False if that address exceeds a
 * limit: the connection still counts for its old address.
 */
bool admission_change_address(const Listener *listener, const char *old, const char *address);

/* An admitted connection has ended. */
void admission_release(Listener *listener, const char *address);

/* The number of connections that were admitted and have not ended. */
unsigned admission_count(void);
