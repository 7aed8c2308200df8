/* SPDX-License-Identifier: Apache-2.0 */
/*
 * departures.h - when a session of a client or a user has last left this node
 *
 * A command visits the nodes at different times, so it can miss a session that moves. This tells whether it may have.
 * Names share a fixed number of places, so an answer may be about another name, but it is never too old.
 *
 * Threads: any.
 */
#pragma once

#include <stdint.h>

/* `change` is 1 when a session begins to leave, and -1 when its move has ended. `username` may be NULL. */
void departures_count(const char *client_id, const char *username, int change);

/* For a client identifier or a user name. 0: one is under way. INT64_MAX: none has left. */
int64_t departures_get_age_ms(const char *name);
