/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history.h - measures how busy the node is, and has that saved together with its timeline
 *
 * The last five minutes are kept in steps of five seconds, for the command "history", and the last
 * week in minutes. If the wall clock is set, all times of this run move with it.
 *
 * With each sample, a node also asks the others for theirs, and keeps the sum. Without it, the past
 * would lack the share of a dead node, and the load would seem to rise when its clients reconnect.
 *
 * Owner:   socket.c.        Threads: control.
 */
#pragma once

#include "control/health/past.h"

void history_start(void); /* also adds the command */
void history_stop(void);

/* The plugins have started. A stand-in never calls this, as it is no node. */
void history_begin_run(void);
bool history_has_begun(void);

/* Notices whether the clock was set; call it before the next two. False: no run has begun. */
bool history_follow_clock(void);

/* The wall time of an event. That of an earlier run is not later than the start of this one. */
int64_t history_get_time(const TimelineEvent *event);

/* Adds the minutes to `n` steps, the first of which begins at `from_ms`. */
void history_sum_up(int64_t from_ms, int64_t step_ms, unsigned n, int64_t (*steps)[N_FIGURES]);
