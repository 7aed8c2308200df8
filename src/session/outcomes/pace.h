/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pace.h - when work that causes many outcomes has to wait for the receipts that it has caused
 *
 * Threads: any worker.
 */
#pragma once

#include "core/flow/throttle.h"
#include "core/plugins/outcome.h"
#include "session/burst/burst_memory.h"

#define OUTCOMES_AT_ONCE 500

/* Work that is in no hurry asks this before each step of at most OUTCOMES_AT_ONCE outcomes. */
static inline bool
outcomes_must_wait(void)
{
	return throttle_holds_outcomes() || burst_memory_is_short_for_outcomes() ||
	       outcomes_count_pending() >= OUTCOMES_AT_ONCE;
}
