/* SPDX-License-Identifier: Apache-2.0 */
/* throttle.h - how the throttles of <vibemq/sink.h> stop reading from a publisher */
#pragma once

#include <vibemq/types.h>

/*
 * Stops or resumes reading from a client. Called on its worker; broker.c sets it to a function of
 * src/session. Several throttles may stop the same client. Each of them resumes it once.
 */
extern void (*throttle_client)(VmqAddr publisher, bool is_throttled);

/* The publisher of the messages of all commands. No sink has this address. */
#define THROTTLE_COMMANDS ((VmqAddr){.generation = 1, .slot = UINT32_MAX})

bool throttle_holds_commands(void); /* control */

bool throttle_is_any_overrun(void); /* see vmq_throttle_set_ceiling(); any worker */
