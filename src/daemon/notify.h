/* SPDX-License-Identifier: Apache-2.0 */
/*
 * notify.h - reports the state of the broker to the service manager and in the status file
 *
 * The service manager is the one that $NOTIFY_SOCKET names, as in sd_notify(3). Without it and
 * without a status file these functions do nothing.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

/* Sends variables such as "READY=1" to the service manager. */
void notify_send(const char *state);
void notify_reloading(void);

/* Asks the service manager to let starting or stopping take so much longer, from now on. */
void notify_extend(unsigned timeout_ms);

/* The path of the status file, which is borrowed; NULL: there is none. Another one replaces it. */
void notify_set_file(const char *path);

/*
 * Sends the status, such as "ready" or "stopping", to the service manager and makes it the only
 * line of the status file. NULL: the broker has ended, and the file is removed.
 */
void notify_status(const char *status);
