/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pace.h - whether a check can end while its client still waits
 *
 * In a queue that is too long, the first client is always about to give up, so every check would be wasted.
 * The broker's own timeout is known. That of the clients is learned from checks that have lost their client.
 *
 * Threads: one. It has no clock.
 */
#pragma once

#include <vibemq/types.h>

/* Zero-initialised, it expects checks to take no time. */
typedef struct {
	int64_t  took_ms[8]; /* by the latest checks */
	unsigned n_checks;
	unsigned waste;       /* rises with each wasted check, and falls with each other one */
	int64_t  patience_ms; /* how long clients wait; 0: as long as the broker lets them */
} Pace;

void pace_note_answer(Pace *pace, int64_t took_ms);
void pace_note_waste(Pace *pace, int64_t waited_ms); /* a client has left during its check */
void pace_note_idle(Pace *pace);                     /* no check waits or runs */

/*
 * For a client that the broker gives `limit_ms` in all, and whose check would begin after `n_before` others
 * have run one after the other.
 */
bool pace_is_in_time(const Pace *pace, int64_t limit_ms, int64_t waited_ms, unsigned n_before);

/* Whether a client has waited about as long as those that gave up. One that has waited much longer is patient. */
bool pace_expects_to_leave(const Pace *pace, int64_t waited_ms);
