/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turn.h - for tests whose main thread is worker 0: runs turns of its loop
 */
#pragma once

#include "run/worker.h"

#include <stdlib.h>

/* A wait fails after so many turns and then so much time, which VMQ_PATIENCE multiplies. */
#define TURN_UNTIMED_TURNS 1000
#define TURN_PATIENCE_S    20

static inline void
turn_mark(void *data)
{
	*(bool *) data = true;
}

/* Runs a whole turn, including its end. */
static inline void
turn_once(void)
{
	bool done = false;

	vmq_invoke(0, turn_mark, &done, NULL);
	while (!done)
		g_main_context_iteration(NULL, TRUE);
}

typedef struct {
	uint64_t n_turns;
	int64_t  until_us;
} TurnWait;

/* Turns alone are no measure, because another thread may get no core meanwhile. */
static inline void
turn_count(TurnWait *wait, const char *place)
{
	if (++wait->n_turns < TURN_UNTIMED_TURNS)
		return;
	if (wait->until_us == 0) {
		const char *factor = getenv("VMQ_PATIENCE");
		double      seconds = TURN_PATIENCE_S * (factor != NULL ? strtod(factor, NULL) : 1);

		wait->until_us = g_get_monotonic_time() + (int64_t) (seconds * G_USEC_PER_SEC);
	}
	if (g_get_monotonic_time() > wait->until_us)
		g_error("%s: still waiting after %" G_GUINT64_FORMAT " turns", place,
		        wait->n_turns);
}

/* Call this in each pass of a loop that waits. It fails the test if the loop does not end. */
#define TURN_COUNT(wait_) turn_count(wait_, G_STRLOC)

/*
 * Runs turns until the condition is true. It does not sleep, because the condition may depend on
 * another thread or the other end of a socket, which do not wake this loop.
 */
#define TURN_UNTIL(condition_)                                                     \
	for (TurnWait wait_ = {0}; turn_once(), !(condition_); TURN_COUNT(&wait_)) \
	g_thread_yield()

typedef struct {
	VmqInvokeFunc func;
	void         *data;
	bool          done;
} TurnCall;

static inline void
turn_call(void *data)
{
	TurnCall *call = data;

	call->func(call->data);
	vmq_invoke(0, turn_mark, &call->done, NULL);
}

/* Runs func(data) on another worker, and returns when it has. */
static inline void
turn_on(unsigned worker, VmqInvokeFunc func, void *data)
{
	TurnCall call = {func, data, false};

	vmq_invoke(worker, turn_call, &call, NULL);
	TURN_UNTIL(call.done);
}
