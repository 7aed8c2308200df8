/* SPDX-License-Identifier: Apache-2.0 */
/*
 * findings.h - what the verdict remembers about messages: late consumers, losses and refusals
 *
 * A finding outlasts its cause for a while, so that the verdict does not flap. Its text has no
 * figures that change, because it is a label of a metric, and equal texts of several nodes are merged.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

/* The most urgent comes first. */
typedef enum {
	FINDING_REFUSAL,
	FINDING_SERVICE_LOSS,
	FINDING_CLIENT_LOSS,
	FINDING_DEAD_LETTERS,
	FINDING_HELD_JOB, /* these and the following are found by sweep.h */
	FINDING_NO_MEMBER,
	FINDING_SERVICE_LATE,
	FINDING_SERVICE_FULL,
	FINDING_AWAY_LATE, /* an important client that is not connected */
	FINDING_AWAY_FULL,
	FINDING_CLIENT_LATE,
	FINDING_CLIENT_FULL,
	N_FINDING_KINDS,
} FindingKind;

#define FINDINGS_SHOWN 5 /* of each kind */

void findings_add(FindingKind kind, char *reason); /* takes the text */
void findings_end_sweep(void);

/* Reads the latest losses and refusals, and forgets what is over. */
void findings_update(void);

typedef void (*FindingFunc)(void *data, const char *cause, const char *reason, const char *remedy);

void findings_foreach(FindingFunc func, void *data);
void findings_clear(void);
