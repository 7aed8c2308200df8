/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_events.h - writes losses and changes of the verdict into the timeline, without flooding it
 *
 * Threads: control.
 */
#pragma once

#include "core/losses.h"

#include <vibemq/control.h>

void health_events_add_losses(VmqLossKind kind, const Losses *losses);
void health_events_write_losses(bool is_last); /* those that are due, or at the stop all */

/* Records and logs a change. False: there were too many; tell the verdict again later. */
bool health_events_write_verdict(VmqHealthLevel level, const char *cause, const char *text);
