/* SPDX-License-Identifier: Apache-2.0 */
/*
 * suspects.h - decides whether the HTTP service is down, or fails only for one topic
 *
 * A question that has failed is a *suspect*. When it fails again, the caller sends a *control*: another
 * question, which a working service answers. A suspect is *convicted* when it has failed several times,
 * each time after a control that passed. A control that fails clears all suspects.
 *
 * A wrong conviction can cost a message, and a late one only time. So random failures must almost
 * never lead to a conviction.
 *
 * Threads: one. The caller passes the time.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	GHashTable *by_key; /* NULL: there is no suspect */
	unsigned    n_passed;
	int64_t     next_control_ms;
} Suspects; /* all zero at first */

typedef enum {
	SUSPECT_UNPROVEN,
	SUSPECT_NEEDS_CONTROL, /* unproven, too */
	SUSPECT_CONVICTED,
} SuspectState;

/* `key` is a hash of the question. */
SuspectState suspects_note_failure(Suspects *suspects, guint key, int64_t now_ms);
void         suspects_note_answer(Suspects *suspects, guint key);
void         suspects_note_control(Suspects *suspects, bool has_passed);

void suspects_clear(Suspects *suspects);
