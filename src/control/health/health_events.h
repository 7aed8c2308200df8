/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_events.h - records message losses and changes of the health status in the timeline
 *
 * The timeline (core/watch/timeline.h) holds a limited number of events, so both are rate-limited.
 *
 * Threads: the control thread.
 */
#pragma once

#include "core/watch/losses.h"

#include <vibemq/control.h>

void health_events_add_losses(VmqLossKind kind, const Losses *losses);

/* Writes the losses that were added to the timeline, and sends new events to the other nodes. */
void health_events_write_losses(void);

/*
 * Writes a change of the health status, described by `text`, to the timeline and the log. `level`
 * sets the severity of the entry; the caller leaves planned problems, such as a drain, out of it.
 * Returns false if the rate limit has prevented the entry, so that the caller can try again later.
 */
bool health_events_write_verdict(VmqHealthLevel level, const char *cause, const char *text);
