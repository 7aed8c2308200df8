/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overflow.h - notices that the queue of a connected bridge has dropped messages
 *
 * MQTT does not tell a client so. Whenever the broker has dropped messages for anybody, the bridge asks
 * for the count of its own session.
 *
 * Threads: control.
 */
#pragma once

#include "inquiry.h"

/* Begins as zeros. */
typedef struct {
	int64_t n_of_broker;  /* drops, when the last inquiry began */
	int64_t n_of_session; /* as it was answered; 0 before that, so older drops count once more */
	Inquiry *inquiry;     /* NULL: none is open */
	bool     has_dropped;
} Overflow;

void overflow_init(void); /* in the plugin's init() */

/* A connection begins, with a comparison of its own. */
void overflow_begin(Overflow *overflow);
void overflow_end(Overflow *overflow); /* then it holds no memory */

/* Now and then, with the name of the bridge. The caller clears `has_dropped`. */
void overflow_check(Overflow *overflow, VmqHost *host, const char *name);
