/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h - the one verdict of a node: healthy, degraded or not serving
 *
 * The broker and its plugins report problems (<vibemq/control.h>), and the first of the worst ones is
 * the verdict. Commands, metrics and the console only show it. The command "health" also asks the
 * other nodes for theirs.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

/* `get_state` returns the state of "status". */
void health_start(const char *(*get_state)(void) );
void health_stop(void);

/* When a stop begins, so that the last losses still reach the other nodes. */
void health_record_losses(void);

/* From now on the node searches for late consumers, and records losses and verdicts. */
void health_watch(void);

bool health_is_ready(void);

/* For "status", if all nodes are asked: a line "down" for each one that cannot answer. */
void health_put_down(const VmqRequest *request, VmqAnswer *answer);
