/* SPDX-License-Identifier: Apache-2.0 */
/*
 * findings.h - remembers recent problems with messages, for the node's health status (health.h)
 *
 * A *finding* is one such problem: a consumer is late, messages were lost, or the node has refused
 * something at one of its limits. A finding is kept for a while after its cause has ended, so that
 * the health status does not flap.
 *
 * The text of a finding must not contain numbers that change. It is the label of a metric, and the
 * findings of several nodes are merged if their texts are equal.
 *
 * Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

/* The most urgent kind comes first. SERVICE means a shared group, an export or a bridge. */
typedef enum {
	FINDING_REFUSAL,
	FINDING_SEGMENT_LOSS, /* It is shown only until the damage is confirmed (damage.h). */
	FINDING_SERVICE_LOSS,
	FINDING_CLIENT_LOSS,
	FINDING_LETTER_LOSS,
	FINDING_PUBLISHER_LOSS,
	FINDING_PUBLISHER_WARNING, /* The same for a publisher that is not important. */
	FINDING_DEAD_LETTERS,

	/*
	 * A member of a shared group has held a message for too long. This kind and those below are
	 * found by the periodic scan of all sessions (sweep.h).
	 */
	FINDING_HELD_JOB,

	/* Messages wait because a client, or the members of a group, may not read them. */
	FINDING_DENIED_LATE,
	FINDING_DENIED_FULL,

	FINDING_NO_MEMBER,
	FINDING_EXPORT_LATE,
	FINDING_SERVICE_LATE,
	FINDING_EXPORT_FULL,
	FINDING_SERVICE_FULL,

	/* Messages have waited too long for an offline client that is configured as important. */
	FINDING_AWAY_LATE,

	FINDING_AWAY_FULL,
	FINDING_CLIENT_LATE,
	FINDING_CLIENT_FULL,
	N_FINDING_KINDS,
} FindingKind;

/* A finding with this cause is only a warning. */
#define FINDING_WARNING_CODE "messages_discarded"

#define FINDINGS_SHOWN 5 /* At most this many findings of each kind are reported. */

/* Adds a finding, or renews the one with the same text. Takes ownership of `reason`. */
void findings_add(FindingKind kind, char *reason);

void findings_end_sweep(void);

/* Turns the losses and refusals since the last call into findings, and removes expired ones. */
void findings_update(void);

typedef void (*FindingFunc)(void *data, const char *cause, const char *reason, const char *remedy);

/* Without `advises_threads`, no remedy suggests more threads for an export. */
void findings_foreach(bool advises_threads, FindingFunc func, void *data);
void findings_clear(void);
