/* SPDX-License-Identifier: Apache-2.0 */
/*
 * metrics.h - counters and histograms
 *
 * Names follow the conventions of Prometheus: vibemq_<area>_<thing>_<unit>, with "total" at the end
 * if the number only grows.
 *
 * Memory: counters live until the process ends.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef unsigned VmqCounter;

/*
 * Control thread, in init(). The same name always gives the same counter. It may have labels, as in
 * name{site="north",line="2"}. A name that Prometheus would reject, or that another series there
 * has, is left out of /metrics. Plugins can have at least 500 counters in all; those that find no
 * room are not shown anywhere, and share one value. Each of these cases logs an error.
 */
VMQ_EXPORT VmqCounter vmq_counter_register(const char *name, const char *help);

/* Any thread. */
VMQ_EXPORT void    vmq_counter_add(VmqCounter counter, int64_t amount);
VMQ_EXPORT int64_t vmq_counter_read(VmqCounter counter);

/* Calls `each` for every counter, in the order in which they were registered. */
typedef void (*VmqCounterEach)(const char *name, const char *help, int64_t value, void *data);
VMQ_EXPORT void vmq_counter_foreach(VmqCounterEach each, void *data);

/* The broker has a few histograms of how long things take. */
#define VMQ_HISTOGRAM_LIMITS 16
typedef struct {
	const char    *name, *help;
	const int64_t *limits_ns; /* VMQ_HISTOGRAM_LIMITS, in ascending order */

	/* How many times were at most as long as each limit, but longer than the one before it. */
	int64_t counts[VMQ_HISTOGRAM_LIMITS + 1]; /* the last one has no limit */
	int64_t sum_ns;
} VmqHistogram;

/* Calls `each` for every histogram, which is valid during the call. Any thread. */
typedef void (*VmqHistogramEach)(const VmqHistogram *histogram, void *data);
VMQ_EXPORT void vmq_histogram_foreach(VmqHistogramEach each, void *data);

G_END_DECLS
