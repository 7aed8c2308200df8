/* SPDX-License-Identifier: Apache-2.0 */
/*
 * speed.h - finds out whether this node's disk is much slower than those of the other nodes
 *
 * The duration of ordinary writes depends on a node's load, so it cannot be compared. Instead, when
 * a write is delayed, the node *probes* its disk: it writes and syncs a file of a fixed size. If
 * that takes long, it asks the others to probe their disks, too. They report their times in their
 * *hellos* (heartbeats). If all disks are equally slow or busy, none counts as slow. A healthy idle
 * cluster does not probe.
 *
 * Each node judges only its own disk, and reports the verdict in its hellos. The others then put
 * replicas (placement.h) and the files of long queues (segments/jobs.h) elsewhere if they can.
 *
 * This module does no I/O and reads no clock.
 *
 * Owner: the agent.
 */
#pragma once

#include "agent/roster.h"

typedef enum {
	SPEED_NORMAL,
	SPEED_SLOW,    /* The disk is slow, so copies go to other nodes if possible. */
	SPEED_LASTING, /* The disk has stayed slow for seconds, so the operator is told, too. */
} SpeedVerdict;

typedef enum {
	SPEED_RESTING,
	SPEED_PROBING, /* The node probes its disk to judge it, not just to answer another node. */
	SPEED_COMPARING, /* The probe took long, and the node waits for the others' times. */
} SpeedStep;

typedef struct {
	SpeedVerdict verdict;
	SpeedStep    step;

	/* In SPEED_COMPARING, when to stop waiting; in SPEED_RESTING, when to allow a probe. */
	int64_t next_ms;

	/* The next four fields describe the latest probe. */
	bool    is_probing;
	int64_t began_ms, ended_ms;
	int64_t took_ms; /* Its duration, which grows while it runs; 0 if it has failed. */

	int64_t asked_ms;   /* Another node has been asking for a probe since this time; else 0. */
	int64_t changed_ms; /* The verdict last changed to or from SPEED_NORMAL at this time. */

	/* The time when a slow disk's probes became quick again; 0 if the last one was slow. */
	int64_t recovered_ms;

	unsigned n_relapses;
} Speed; /* All fields start as 0. */

/*
 * Advances the detection; call it periodically. `is_waiting` says that some write waits for the
 * disk. Returns whether the caller should start a probe.
 */
bool speed_update(Speed *speed, const Roster *roster, const Map *map, bool is_waiting);

/* Reports the end of a probe. `took_ms` is 0 if the probe has failed. */
void speed_note_probe(Speed *speed, int64_t took_ms, int64_t now_ms);

/* These return the HelloFlags and the `probe_ms` for this node's next hello. */
uint64_t speed_get_flags(const Speed *speed);
uint32_t speed_get_answer(const Speed *speed);
