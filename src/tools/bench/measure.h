/* SPDX-License-Identifier: Apache-2.0 */
/*
 * measure.h - counters, latencies and resource usage, and the result of a run that is made of them
 *
 * Threads: each thread of the load has counters and a histogram of its own. Other threads may read
 *          counters that were published with counters_publish().
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* ---- counters ---- */

/* They never decrease. The functions below treat the struct as an array of uint64_t. */
typedef struct {
	uint64_t ready; /* clients that are connected and subscribed */
	uint64_t published;
	uint64_t acknowledged; /* published messages with QoS 1 and 2 */
	uint64_t refused;      /* acknowledged with a reason code that means failure */
	uint64_t expected;     /* deliveries of the published messages */
	uint64_t received;     /* expected deliveries that arrived, without duplicates */
	uint64_t duplicates;
	uint64_t late;    /* arrived after a later message of the same publisher */
	uint64_t damaged; /* unknown or changed content, or received by the wrong subscriber */
	uint64_t pongs;
	uint64_t given_up; /* messages removed from a window because they made no progress */
	uint64_t bytes_out, bytes_in;
} Counters;

void counters_subtract(Counters *from, const Counters *other);

/* Copies the counters to where other threads may read them, one by one and not all at once. */
void counters_publish(Counters *shared, const Counters *own);
void counters_add_shared(Counters *to, const Counters *shared);

/* ---- latencies ---- */

/*
 * A histogram with 128 buckets for each power of two, so that values are exact to within 1 %.
 * Values are nanoseconds up to 18 minutes. Longer ones are counted in the last bucket; the maximum
 * is always exact.
 */
#define HISTOGRAM_SUB_BITS 7
#define HISTOGRAM_SUB      (1u << HISTOGRAM_SUB_BITS)
#define HISTOGRAM_TOP_BIT  40
#define HISTOGRAM_N        ((HISTOGRAM_TOP_BIT - HISTOGRAM_SUB_BITS) * HISTOGRAM_SUB + HISTOGRAM_SUB)

typedef struct {
	uint64_t count, sum, max;
	uint64_t buckets[HISTOGRAM_N];
} Histogram;

static inline unsigned
histogram_index(uint64_t value)
{
	const uint64_t highest = (UINT64_C(1) << HISTOGRAM_TOP_BIT) - 1;
	uint64_t       capped = value < highest ? value : highest;
	unsigned       top_bit = 63u - (unsigned) __builtin_clzll(capped | HISTOGRAM_SUB);
	unsigned       shift = top_bit - HISTOGRAM_SUB_BITS;

	return shift * HISTOGRAM_SUB + (unsigned) (capped >> shift);
}

static inline void
histogram_add(Histogram *histogram, uint64_t value)
{
	histogram->count++;
	histogram->sum += value;
	if (value > histogram->max)
		histogram->max = value;
	histogram->buckets[histogram_index(value)]++;
}

void histogram_clear(Histogram *histogram);
void histogram_merge(Histogram *into, const Histogram *from);

/* Both return 0 for an empty histogram. `part` is 0 to 1: 0.5 for the median. */
double   histogram_mean(const Histogram *histogram);
uint64_t histogram_quantile(const Histogram *histogram, double part);

/* ---- resource usage ---- */

typedef struct {
	double   cpu_s; /* user and system time of all threads */
	uint64_t resident_kib, peak_kib;
	uint64_t voluntary_switches, involuntary_switches;
} Usage;

/* The sum for all processes, from /proc. A process that cannot be read counts as 0. */
Usage usage_of(const int *pids, unsigned n_pids);

/* ---- the result of a run ---- */

/* What happened between two moments, in the load generator and in the broker. */
typedef struct {
	Counters counters;
	double   seconds;
	Usage    broker; /* CPU time and context switches of this period, memory at its end */
	double   generator_cpu_s;
	double   grown_kib; /* of the broker's resident memory */
} Measurement;

/* Work that is done once and timed, such as connecting or draining queues. */
typedef struct {
	const char *name;
	uint64_t    count;
	Measurement measured;
	bool        fills_broker; /* the broker's memory grows by what was done */
} Stage;

#define RESULT_MAX_STAGES 4

typedef struct {
	Counters    total; /* of the whole run */
	uint64_t    lost;
	bool        has_measured; /* the scenario has a part with continuous load */
	Measurement measured;
	Histogram   latency; /* of deliveries, connecting, or acknowledgements */
	unsigned    n_stages;
	Stage       stages[RESULT_MAX_STAGES];
} Result;
