/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core.h - state that all workers share: the router, the retained messages, limits and counters
 *
 * Threads: any thread may read the struct; only control changes it. A reload replaces the limits as
 *          a whole: take the pointer once per operation, and do not keep it beyond the turn.
 */
#pragma once

#include "core/common/counters.h"
#include "core/common/limits.h"

#include <stdatomic.h>

typedef struct {
	struct Router    *router;   /* route/router.h */
	struct Retained  *retained; /* core/storage/retained.h */
	CoreCounters      counters;
	VmqCounter        delivery_times; /* a histogram: base/metrics.h */
	_Atomic(Limits *) limits;
	const char       *node_id; /* the name of this node in its cluster, interned; NULL: none */
	const char       *copy_prefix; /* vmq_set_copy_prefix(), interned; NULL: none */
	atomic_bool       is_stopping;
	uint32_t          stop_timeout_ms; /* drain_timeout, from then on; control only */
} Core;

extern Core core;

/* core_start() is called before the workers start, and core_stop() after they have ended. */
void core_start(unsigned n_workers, const Limits *limits, unsigned max_retained);
void core_stop(void);

static inline const Limits *
core_limits(void)
{
	return atomic_load_explicit(&core.limits, memory_order_acquire);
}

void core_set_limits(const Limits *limits); /* copies */

/* The name of the option from which `own_`, a client's ClientLimits, has this value; a static string. */
#define CLIENT_LIMIT_NAME(own_, key_) \
	((own_)->key_ == core_limits()->key_ ? "limits." #key_ : "limits.clients." #key_)
