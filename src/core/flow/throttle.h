/* SPDX-License-Identifier: Apache-2.0 */
/* throttle.h - how the throttles of <vibemq/sink.h> stop reading from a publisher */
#pragma once

#include <vibemq/sink.h>

/*
 * Stops or resumes reading from a client. Called on its worker; broker.c sets it to a function of
 * src/session. Several throttles may stop the same client. Each of them resumes it once.
 */
extern void (*throttle_client)(VmqAddr publisher, bool is_throttled);

/*
 * Returns the name of the throttle that has stopped this publisher for the longest time. Call it on
 * the publisher's worker. During throttle_client(), the throttle that calls is included.
 */
const char *throttle_find_name(VmqAddr publisher);

/* The publisher of the messages of all commands. No sink has this address. */
#define THROTTLE_COMMANDS ((VmqAddr){.generation = 1, .slot = UINT32_MAX})

bool throttle_holds_commands(void); /* control */

/*
 * The publisher of what plugins publish in on_outcome, such as receipts. No sink has this address. Each worker has
 * its own, as a published message gets the number of its worker.
 */
#define THROTTLE_OUTCOMES ((VmqAddr){.generation = 1, .slot = UINT32_MAX - 1})

static inline bool
throttle_is_of_outcomes(VmqAddr publisher)
{
	return publisher.slot == THROTTLE_OUTCOMES.slot && !vmq_addr_is_none(publisher);
}

bool throttle_holds_outcomes(void); /* those of this worker */

/*
 * A *budget* is the backlog that delays nobody much (run/delay_budget.h). It lowers the threshold, but only for
 * busy publishers. A throttle with VMQ_BOUND_TIME finds its own; this is for a backlog that several share. 0: none.
 */
void throttle_set_budget(VmqThrottle *throttle, uint64_t n_bytes);
