/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_probe.h - decides whether the HTTP service is down, or fails only for one topic
 *
 * When a question fails again, the caller sends a *control*: another question, which passes if the
 * service says yes. The topic is blamed when its question has failed several times, each time after
 * a control that passed. A control that fails clears the counts of all questions.
 *
 * Blaming a topic wrongly can cost a message, and doing it late only time. A service whose database
 * is down may still pass controls from its cache, or for a static user. So the decision takes minutes
 * instead of seconds if the service has once allowed the question, if it fails for other clients, too,
 * or if only the controls of another user pass.
 *
 * Threads: one. The caller passes the time.
 */
#pragma once

#include <vibemq/types.h>

/* All zero at first. */
typedef struct {
	GHashTable *by_key;  /* NULL: no question is failing */
	guint      *allowed; /* the keys of some questions that got a yes; NULL: none */
	unsigned    n_passed;
	guint       proven_client; /* the last control that passed was asked as its user; 0: none */
	int64_t     next_control_ms;

	guint   last_client;      /* of the last failure that was not blamed on its topic */
	int64_t alone_after_ms;   /* A failure from this time on does not coincide with that one. */
	int64_t general_until_ms; /* Several clients have failed together until then. */
} FailureProbe;

typedef enum {
	PROBE_UNPROVEN,
	PROBE_NEEDS_CONTROL, /* unproven, too */
	PROBE_BAD_TOPIC,
} ProbeResult;

/*
 * Record that a question has failed, or was answered. `key` is a hash of the question, and `client`
 * one of its client identifier and user.
 */
ProbeResult failure_probe_note_failure(FailureProbe *probe, guint key, guint client,
                                       int64_t now_ms);
void        failure_probe_note_answer(FailureProbe *probe, guint key, bool is_yes);

/*
 * Records the result of a control. `client` is that of the failure if the control was asked as its
 * user, and else 0.
 */
void failure_probe_note_control(FailureProbe *probe, bool has_passed, guint client);

void failure_probe_clear(FailureProbe *probe); /* frees its memory */
