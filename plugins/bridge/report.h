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

/* Begins a line of the command "bridges". `backlog` is -1 without a session here. */
void report_line(const Traffic *traffic, const char *state, int64_t for_ms, int64_t backlog,
                 VmqAnswer *answer);
