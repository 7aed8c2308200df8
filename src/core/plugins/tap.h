/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tap.h - makes the copies of <vibemq/tap.h>
 *
 * Threads: any worker.
 */
#pragma once

#include "core/message/message.h"
#include "route/matches.h"

#include <stdatomic.h>

#include <vibemq/tap.h>

typedef struct {
	char  *topic; /* "$export/NAME" */
	char **filters, **excluded;
	bool   has_query;
	bool   may_share; /* its reader ignores the topic of a copy: see <internal/tap.h> */
} Tap;

/* Of Tap. It is valid until the end of the turn. NULL: no plugin has ever set any. */
extern GPtrArray *_Atomic taps_in_use;

static inline bool
taps_exist(void)
{
	return atomic_load_explicit(&taps_in_use, memory_order_relaxed) != NULL;
}

static inline bool
tap_owns(VmqBytes topic)
{
	return topic.size >= strlen(VMQ_TAP_PREFIX) &&
	       memcmp(topic.data, VMQ_TAP_PREFIX, strlen(VMQ_TAP_PREFIX)) == 0;
}

/* Whether a subscription could read copies. */
bool tap_owns_filter(const char *filter);

bool taps_hold_clients(void);

/* Delivers a copy to `receivers`, which are as router_match() leaves them. */
typedef VmqReason (*TapRoute)(VmqMsg *copy, Matches *receivers);

/* These two need taps_exist(). taps_copy() returns whether `route` has succeeded for a copy. */
bool taps_want(const VmqMsg *msg);
bool taps_copy(const VmqMsg *msg, const VmqClient *client, TapRoute route);

void taps_reset(void); /* after the workers have ended */
