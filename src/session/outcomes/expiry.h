/* SPDX-License-Identifier: Apache-2.0 */
/*
 * expiry.h - drops expired messages as fast as their receipts can leave
 *
 * The periodic sweep of the health check finds expired messages, but must not wait for a throttle. If it has had to
 * leave some (Expired.is_postponed), this walks through the worker's sessions once more, and waits where necessary.
 *
 * Threads: any worker, for its own sessions.
 */
#pragma once

void expiry_catch_up(void); /* does nothing if a walk is under way */
