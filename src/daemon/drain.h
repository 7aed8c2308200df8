/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h - sends the clients away a few at a time, before the broker is stopped
 *
 * They connect again, and behind a load balancer or in a cluster that is elsewhere. If all came at once,
 * the others could be overloaded.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

/*
 * Accepts no more clients, and closes the connections of `per_second` clients in each second, with this
 * reason.
 */
void drain_begin(unsigned per_second, VmqReason reason);

/* Closes no more. The caller opens the listeners again, or stops the broker. */
void drain_end(void);

bool drain_is_on(void); /* also when all clients have gone */
