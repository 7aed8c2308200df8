/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reserve.h - keeps memory free for a failover
 *
 * The node that takes over has its own data and a stand-in with the dead node's sessions at the same time.
 * Nodes are assumed to have equal limits. So a node whose journal has a replica keeps its sessions, and the
 * messages that it cannot seal, to a *share* of limits.memory_limit. Retained messages only make that share
 * smaller, because a stand-in does not load them again (replica_filter.c).
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	RESERVE_FREE,
	RESERVE_FULL, /* the share is nearly used: the verdict warns, and see reserve_closes_queues() */
	RESERVE_OVER, /* it is used up: no new persistent sessions or retained topics */
} ReserveLevel;

#define RESERVE_NAME "the part of limits.memory_limit that leaves room for a failover"

extern _Atomic ReserveLevel reserve_level;
extern _Atomic int reserve_left; /* of the share, in percent of the limit; may be negative */

/*
 * What is in flight, or has been read from a segment, cannot go to disk again, not even when its client leaves. While
 * such messages take much memory, a client gets a *slow start*: a few bytes of them, and a part of what it has taken.
 */
extern _Atomic bool reserve_slows_start;

#define SLOW_START_BYTES 4096
#define SLOW_START_PART  16

void reserve_measure(uint64_t memory_limit); /* 0: there is none */

/* The store of retained messages has got one (1), or lost one (-1). */
void reserve_count_retained(int sign, uint32_t payload_size);

/* The same for bursts (session/burst/burst.h). They do not count for the level, so that they harm no other client. */
void reserve_count_burst(int sign, uint32_t payload_size);

/* Queues that are too short to go to disk have got so many deliveries and bytes, or have lost them. */
void    reserve_count_short(int64_t n, int64_t bytes);
void    reserve_count_small_file(int sign); /* such queues become small segments */
int64_t reserve_weigh_short(void);          /* the memory of both, for GROWTH_QUEUED */

/* The share is used up if bursts count, too. Then those of persistent sessions must not grow. */
extern _Atomic bool reserve_stops_bursts;

/* A node that cannot seal closes the long queues of absent clients from RESERVE_FULL on. */
bool reserve_closes_queues(void);
