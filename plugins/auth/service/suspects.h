/* SPDX-License-Identifier: Apache-2.0 */
/*
 * suspects.h - decides whether the HTTP service is down, or fails only for one topic
 *
 * A question that has failed is a *suspect*. When it fails again, the caller sends a *control*:
 * another question, which passes if the service says yes. A suspect is *convicted* when it has
 * failed several times, each time after a control that passed. A control that fails clears all
 * suspects.
 *
 * A wrong conviction can cost a message, and a late one only time. A service whose database is down
 * may still pass controls from its cache, or for a static user. So a conviction takes minutes instead
 * of seconds if the service has once allowed the suspect, if it fails for other clients, too, or if
 * only the controls of another user pass.
 *
 * Threads: one. The caller passes the time.
 */
#pragma once

#include <vibemq/types.h>

/* All zero at first. */
typedef struct {
	GHashTable *by_key;  /* NULL: there is no suspect */
	guint      *allowed; /* the keys of some questions that got a yes; NULL: none */
	unsigned    n_passed;
	guint       proven_client; /* the last control that passed was asked as its user; 0: none */
	int64_t     next_control_ms;

	guint   last_client;      /* of the last failure without a conviction */
	int64_t alone_after_ms;   /* A failure from this time on does not coincide with that one. */
	int64_t general_until_ms; /* Several clients have failed together until then. */
} Suspects;

typedef enum {
	SUSPECT_UNPROVEN,
	SUSPECT_NEEDS_CONTROL, /* unproven, too */
	SUSPECT_CONVICTED,
} SuspectState;

/* `key` is a hash of the question, and `client` one of its client identifier and user. */
SuspectState suspects_note_failure(Suspects *suspects, guint key, guint client, int64_t now_ms);
void         suspects_note_answer(Suspects *suspects, guint key, bool is_yes);

/* `client` is that of the failure if the control was asked as its user, and else 0. */
void suspects_note_control(Suspects *suspects, bool has_passed, guint client);

void suspects_clear(Suspects *suspects); /* frees its memory */
