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
void health_events_write_losses(void); /* also sends new events to the other nodes */

/*
 * Records and logs a change. `level` is that of the worst problem in `text` that was not planned.
 * False: there were too many changes; tell the verdict again later.
 */
bool health_events_write_verdict(VmqHealthLevel level, const char *cause, const char *text);
