/* SPDX-License-Identifier: Apache-2.0 */
/*
 * denials.h - logs and counts what the plugin refuses
 *
 * Denials of one client are logged every few seconds at most. Each line has the number of lines that were
 * left out since the last one.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/hooks.h>

/* Registers the counters. Call it before the others, in init(). */
void denials_start(void);

/* A client that was not let in; `username` may be NULL. */
void denials_log_connection(const char *client_id, const char *username, const char *address,
                            const char *why);

/* A publish or subscription that was denied because of access->why. */
void denials_log_access(const VmqAccess *access);

/* A message that a subscriber may not read. */
void denials_count_delivery(void);
