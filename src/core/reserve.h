/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reserve.h - keeps memory free for a failover
 *
 * The node that takes over has its own data, the replica, and a stand-in with the dead node's data at the
 * same time. Nodes are assumed to have equal limits. So a node whose journal has a replica keeps its own
 * messages and sessions to a *share* of limits.memory_limit.
 *
 * Threads: any worker.
 */
#pragma once

#include "route/router.h"

#include <vibemq/message.h>

typedef enum {
	RESERVE_FREE,
	RESERVE_FULL, /* the share is used: long queues of absent clients that stay in memory are closed */
	RESERVE_OVER, /* more than a failover has added: no new sessions or retained messages */
} ReserveLevel;

#define RESERVE_NAME "the part of limits.memory_limit that leaves room for a failover"

extern _Atomic ReserveLevel reserve_level;

void reserve_measure(uint64_t memory_limit); /* 0: there is none */

/* A queue is closed until it is opened, or until the level is below RESERVE_FULL. */
void reserve_close_queue(VmqAddr session);
void reserve_open_queue(VmqAddr session);

/*
 * From RESERVE_FULL on: whether the publisher is refused, because only closed queues would get its message.
 * That is counted and logged.
 */
bool reserve_refuses(const VmqDraft *draft, RouteFlags flags);
