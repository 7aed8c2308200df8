/* SPDX-License-Identifier: Apache-2.0 */
/*
 * closed.h - refuses messages for queues that must not grow
 *
 * The queues are those of this node (session/limits/closing.h), and those of other nodes (<internal/closed.h>).
 *
 * Threads: any worker.
 */
#pragma once

#include "route/router.h"

#include <vibemq/message.h>

typedef enum {
	CLOSURE_NONE,
	CLOSURE_WEAK,   /* a client's message is refused if only closed queues would get it */
	CLOSURE_STRICT, /* every message for the queue is refused, also by other nodes */
	N_CLOSURES,
} Closure;

extern _Atomic bool closed_has_any;

void closed_set(VmqAddr sink, Closure closure);

/* Passes these filters of a strictly closed queue to vmq_closed_watch(), and frees them. */
void closed_tell(GStrv filters, int step);
bool closed_is_watched(void);

/* Whether a message with QoS 1 or 2 is refused. That is counted and logged. */
bool closed_refuses(const VmqDraft *draft, RouteFlags flags);
