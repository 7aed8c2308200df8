/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overflow.h - notices that the queue of a connected bridge may have dropped messages
 *
 * MQTT does not tell a client so. The sign is that the broker drops messages for anybody while the
 * bridge is behind. A wrong guess costs a comparison of retained messages, which sends nothing.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

/* Begins as zeros. */
typedef struct {
	int64_t n_dropped;  /* by the broker, at the last check */
	bool    was_behind; /* since then */
	bool    is_suspected;
} Overflow;

void overflow_init(void); /* in the plugin's init() */

/* A connection begins, with a comparison of its own. */
void overflow_reset(Overflow *overflow);

/* Now and then. The caller clears `is_suspected`. */
void overflow_check(Overflow *overflow, bool is_behind);
