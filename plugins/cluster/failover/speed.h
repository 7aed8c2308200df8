/* SPDX-License-Identifier: Apache-2.0 */
/*
 * speed.h - finds out whether this node's disk is much slower than those of the other members
 *
 * The time that real work takes depends on how much of it a node has. So work that waits only makes
 * the node *probe* its disk: it writes and syncs a file of a fixed size. If that takes long, the node
 * *asks* the others to do the same at that moment, and they tell their times in their hellos. Disks that
 * are all slow, or all busy, are thus not slow in this sense. While no work waits, nothing is probed.
 *
 * Each node judges only its own disk, and tells the verdict in its hellos. The others put replicas
 * (placement.h) and segments (segments/jobs.h) elsewhere if they can.
 *
 * Pure.        Owner: the agent.
 */
#pragma once

#include "failover/roster.h"

typedef enum {
	SPEED_NORMAL,
	SPEED_SLOW,    /* the disk is avoided */
	SPEED_LASTING, /* and that was no short stall, so the operator is told */
} SpeedVerdict;

typedef enum {
	SPEED_RESTING,
	SPEED_PROBING,   /* for a verdict of its own */
	SPEED_COMPARING, /* that probe has taken long, and the times of the others may still come */
} SpeedStep;

/* All zeros at first. */
typedef struct {
	SpeedVerdict verdict;
	SpeedStep    step;
	int64_t      next_ms; /* the earliest end of SPEED_RESTING, or the end of SPEED_COMPARING */

	/* The latest probe. */
	bool    is_probing;
	int64_t began_ms, ended_ms;
	int64_t took_ms; /* so far; 0 at its end: it has failed */

	int64_t asked_ms;   /* since when another node asks; 0: none does */
	int64_t changed_ms; /* when the verdict last became or ceased to be SPEED_NORMAL */
	int64_t recovered_ms; /* since when all probes of a slow disk were quick; 0: the last was not */
	unsigned n_relapses;
} Speed;

/* At each tick. `is_waiting`: some work waits for the disk. Returns whether a probe is to begin. */
bool speed_update(Speed *speed, const Roster *roster, const Map *map, bool is_waiting);

/* The probe has ended. `took_ms` is 0 if it has failed. */
void speed_note_probe(Speed *speed, int64_t took_ms, int64_t now_ms);

/* For the Hello. */
uint64_t speed_get_flags(const Speed *speed);
uint32_t speed_get_answer(const Speed *speed);
