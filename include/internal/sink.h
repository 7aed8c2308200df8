/* SPDX-License-Identifier: Apache-2.0 */
/* sink.h - additions to <vibemq/sink.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/sink.h>

/*
 * Sets the name that operators see as `paused_by` of a throttled client; the default is "plugin".
 * Call it before the throttle is used. The name is copied.
 */
VMQ_EXPORT void vmq_throttle_set_name(VmqThrottle *throttle, const char *name);

/* How a backlog is kept short although a crowd publishes. Only for one that falls by itself. */
typedef enum {
	VMQ_BOUND_NONE, /* as at first: each publisher is stopped only after a message */
	VMQ_BOUND_BYTES, /* from two thresholds on, but at least 8 MiB, large messages of all clients wait */
	VMQ_BOUND_TIME, /* they do, and busy publishers are throttled, as soon as the backlog delays others */
} VmqBound;

VMQ_EXPORT void vmq_throttle_set_bound(VmqThrottle *throttle, VmqBound bound);

/* With VMQ_BOUND_TIME, busy publishers already wait at this backlog; 0: only at the threshold. */
VMQ_EXPORT uint64_t vmq_throttle_get_budget(const VmqThrottle *throttle);

/* Whether large messages wait because of this backlog. */
VMQ_EXPORT bool vmq_throttle_closes_gate(const VmqThrottle *throttle);
