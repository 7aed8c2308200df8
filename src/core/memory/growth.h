/* SPDX-License-Identifier: Apache-2.0 */
/*
 * growth.h - stops what the broker cannot shed, before it has to shed what belongs to other clients
 *
 * A kind that takes an eighth of the limit stops growing when 80 % of the limit are in use. That is below the level at
 * which queues and bursts begin to pay. The other kinds go on up to 95 %, so they have room even if the large one has
 * overshot with the packets that were already read. With a limit that is taken from the machine nothing is shed, so there
 * they go on up to the limit. A large kind also stops when the next start would need more than the limit.
 *
 * Short queues stop only if they are a cause, and also when the reserve for a failover is nearly used up (reserve.h).
 *
 * Beyond the stop, each client has an *allowance*, which halves with each further percent of the limit. So the largest
 * clients stop first, however many they are.
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	GROWTH_RETAINED, /* new retained topics */
	GROWTH_SESSIONS, /* new persistent sessions; their subscriptions and wills count, too */
	GROWTH_FILTERS,  /* further subscriptions of a session that has very many */
	GROWTH_QUEUED,   /* messages in short queues: see session/limits/closing.h */
	N_GROWTH_KINDS,
} GrowthKind;

/* The memory of very many subscriptions: about 1,000 with short filters. */
#define GROWTH_MANY_FILTERS_BYTES (512 * 1024)

/* The kind has taken about so many bytes, or has freed them. Those of a clean session do not last. */
void growth_count(GrowthKind kind, bool lasts, int64_t bytes);

/* The same for the filters of sessions that have at least GROWTH_LEAST_ALLOWANCE, of whatever kind. */
void growth_count_several_filters(int64_t bytes);

/* The process uses so many bytes, without those that will be freed by themselves. */
void growth_measure(uint64_t n_used);

/* As of the last measurement. Callers use memory_stops_growth(). */
bool growth_is_stopped(GrowthKind kind);

/*
 * Likewise, whether a session whose filters take so many bytes gets no further one, or whether a retained message may not
 * grow by so many. Callers use memory_refuses().
 */
bool growth_refuses(GrowthKind kind, uint64_t bytes);

/* The percent of the limit by which the memory is beyond the point where a large kind stops; 0 before that. */
unsigned growth_get_excess(void);

/* GROWTH_MANY_FILTERS_BYTES up to the stop, and at least GROWTH_LEAST_ALLOWANCE. */
uint64_t growth_get_allowance(void);
#define GROWTH_LEAST_ALLOWANCE 2048

/* Returns the kind that takes most, or N_GROWTH_KINDS if none takes an eighth of the limit. */
GrowthKind growth_find_largest(void);

/* limits.memory_limit, also if it is taken from the machine; 0: there is none. */
uint64_t growth_get_limit(void);
