/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h - computes a node's health status, its *verdict*: healthy, degraded or not serving
 *
 * The broker and its plugins report problems with vmq_health_report(). The most severe problem
 * decides the verdict; among equally severe ones, the first does. Commands, metrics and the web
 * console all show this one result. The command "health" also collects the problems of the other
 * nodes.
 *
 * Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

/*
 * Registers the health commands. get_state() returns the state of the node as the command "status"
 * shows it, such as "ready" or "draining".
 */
void health_start(const char *(*get_state)(void) );
void health_stop(void);

/*
 * Writes the latest message losses to the timeline of events now. The broker calls this when it
 * begins to shut down, while the events can still be copied to the other nodes.
 */
void health_record_losses(void);

/*
 * Starts the periodic health check. It searches for late consumers, and records message losses and
 * changes of the verdict in the timeline of events.
 */
void health_watch(void);

bool health_is_ready(void);

/*
 * For a check: adds a warning, which "health", "status" and the console show, and which leaves the
 * verdict as it is. `code` is one word for programs. The text is shown at other nodes, too.
 */
void health_warn(VmqHealth *health, const char *code, const char *format, ...) G_GNUC_PRINTF(3, 4);

/* Tells programs which setting the last warning is about, and for how long it has differed. */
void health_set_setting(VmqHealth *health, const char *setting, int64_t lasted_s);

/*
 * Adds a line "down" to the answer of "status" for each node that is down and so cannot answer for
 * itself. Adds nothing if the request is for a single node.
 */
void health_put_down(const VmqRequest *request, VmqAnswer *answer);
