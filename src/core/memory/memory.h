/* SPDX-License-Identifier: Apache-2.0 */
/*
 * memory.h - keeps the process below limits.memory_limit
 *
 * The control worker measures the resident set of the process ten times a second. Clients can fill
 * the memory faster than that, so each worker also measures it whenever it has allocated a certain
 * part of the limit.
 *
 * Memory is short from the moment that the limit is reached until 5 % of it are free again.
 * Meanwhile the broker accepts no new session, subscription or retained message, and keeps
 * only MEMORY_SHORT_BYTES for a client that does not read or acknowledge. For queues, see
 * session/limits/budget.h.
 *
 * Child processes, such as stand-ins, count with their memfds. A node of a cluster keeps its
 * sessions, so it refuses new ones earlier: memory is tight from 90 % of the limit on.
 *
 * Threads: memory_is_*(), memory_admit(), memory_bound() and memory_allocated() on any worker; all
 *          others on control.
 */
#pragma once

#include "core/memory/growth.h"

/*
 * Called when memory is still short although free memory was returned to the kernel. It must free
 * at least `bytes`.
 */
typedef void (*MemoryRelief)(uint64_t bytes);
void memory_set_relief(MemoryRelief relieve); /* NULL: none */

/*
 * A message of this size has come. Lets malloc() keep the memory of some of them when they are freed, so
 * that the next ones need no fresh pages. Any worker.
 */
void memory_keep_blocks(size_t size);

/* For a failover: the kernel gets large blocks back as soon as they are freed. */
void memory_return_large_blocks(void);

/* Begins to measure if there is a limit, and to trim after peaks. Call it again after core_set_limits(). */
void memory_watch(void);
void memory_unwatch(void);

bool memory_is_pressed(void);   /* from 85 % of the limit on, without child processes and bursts */
bool memory_is_overdrawn(void); /* from 110 % on, without child processes */

/* Bursts (session/burst/burst.h) use only memory that nothing else needs. Any worker. */
typedef enum {
	MEMORY_BURSTS_GROW,
	MEMORY_BURSTS_SHRINK, /* from 85 % of the limit on */
	MEMORY_BURSTS_END,    /* from 95 % on, and while memory is tight */
} MemoryForBursts;

MemoryForBursts memory_get_burst_level(void);
void            memory_count_burst(int64_t bytes); /* bursts have taken this much, or freed it */

/* The journal has been restored: returns the memory that this took, so that it refuses no client. Worker 0. */
void memory_end_restore(void);

/* The machine's memory in bytes, or three quarters of "ulimit -d" if that is less. Any thread. */
uint64_t memory_measure_machine(void);

/* Whether no more of this kind may be added. Any worker. */
bool memory_stops_growth(GrowthKind kind);
bool memory_refuses(GrowthKind kind, uint64_t bytes); /* see growth_refuses() */

bool memory_is_tight(void); /* also while it is short */
bool memory_is_short(void);

/* Short even without the child processes, which soon end. Only that justifies dropping messages. */
bool memory_is_exhausted(void);

/*
 * Whether the broker accepts one more connection while memory is short. Only CONNECT tells
 * whether its client has a session, so a few hundred are accepted in each second.
 */
bool memory_admit(void);

/* While memory is short, the most bytes kept for one client: unsent, and unacknowledged. */
#define MEMORY_SHORT_BYTES (64 * 1024)

/* Lowers `most`, a limit in bytes for one client, while memory is short. 0: no limit. */
uint64_t memory_bound(uint64_t most);

/* The bytes that this worker may allocate before it measures again. */
extern _Thread_local int64_t memory_until_look;

void memory_look(void); /* measures now */

/* Call this after allocating `bytes` that may stay in use for longer than a turn. */
static inline void
memory_allocated(size_t bytes)
{
	memory_until_look -= (int64_t) bytes;
	if (memory_until_look < 0)
		memory_look();
}

uint64_t memory_now(void);  /* the resident set in bytes, with that of child processes */
uint64_t memory_most(void); /* its maximum */

/* The memory limit, or without one the memory of the control group or machine. Any worker. */
uint64_t memory_get_size(void);

/* What may wait in memory for the disk: limits.max_journal_bytes, or a part of the memory limit. Any worker. */
uint64_t memory_get_max_unsafe_bytes(void);
