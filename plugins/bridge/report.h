/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h - what operators see of a bridge
 *
 * Threads: control.
 */
#pragma once

#include "traffic.h"

#include <vibemq/control.h>

/* In $SYS, as mosquitto has it: "1" or "0". An empty `state` removes it. */
void report_state(VmqHost *host, const char *name, const char *state);

/*
 * Retains the state at `local_state_topic`, unless it is there. All nodes share that message, so only the
 * one that runs the bridge calls this, and again each second: the "0" of the previous one can come late.
 */
void report_local_state(const Traffic *traffic, bool is_connected);

/* Begins a line of the command "bridges". `backlog` is -1 without a session here. */
void report_line(const Traffic *traffic, const RemoteAddress *in_use, const char *state,
                 int64_t for_ms, int64_t backlog, VmqAnswer *answer);
