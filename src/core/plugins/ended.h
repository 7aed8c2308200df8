/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ended.h - the filters of persistent sessions that have just ended, for the outcomes of messages from other nodes
 *
 * Another node may have acknowledged a message for such a session, and still have it in its spool. But nodes also send
 * messages for which this one has never had a subscriber, and those must get no outcome here.
 *
 * Threads: any worker.
 * Memory:  a session is remembered for five minutes, and all of them in 16 MiB.
 */
#pragma once

#include <vibemq/outcome.h>

void ended_add(const VmqSessionEnd *end);

/* A message of another node has found no receiver. Reports it for each of these sessions that it matches. */
void ended_report(VmqMsg *msg);

void ended_reset(void); /* after the workers have ended */
