/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tap.h - passes the units of a journal to the agent, and translates its positions back
 *
 * The broker counts the bytes of units from the start of its process. The agent counts what it was
 * given, in parts that fit into frames, for as long as this node writes the journal.
 *
 * Owner:   whoever writes the journal.        Threads: control.
 */
#pragma once

#include "failover/agent.h"

/* All zeros but for the first two members: nothing has come yet. */
typedef struct {
	Agent   *agent;
	uint64_t journal;
	uint64_t given;         /* the position of the agent */
	GQueue   ends;          /* of batches that are not released */
	uint64_t end, released; /* positions of the broker */
} Tap;

/* Forgets the positions of the broker: its process has ended. */
void tap_clear(Tap *tap);

/* Whole units, as VmqFollowerOps.take gets them. */
void tap_append(Tap *tap, VmqBytes units, uint64_t end);

/* For AgentOps.release. Updates `released`. */
void tap_release(Tap *tap, uint64_t position);

/* For vmq_journal_follow_pace(). */
uint64_t tap_get_pace(const Tap *tap);
