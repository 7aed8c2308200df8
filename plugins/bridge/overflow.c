/* SPDX-License-Identifier: Apache-2.0 */
/* overflow.c - notices that the queue of a connected bridge may have dropped messages */
#include "overflow.h"

#include <vibemq/metrics.h>

/* The broker has registered these. */
static const char *const names[] = {"vibemq_dropped_queue_full_total",
                                    "vibemq_dropped_all_queues_full_total",
                                    "vibemq_dropped_memory_total"};
static VmqCounter        counters[G_N_ELEMENTS(names)];

void
overflow_init(void)
{
	for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
		counters[i] = vmq_counter_register(names[i], "");
}

static int64_t
count_dropped(void)
{
	int64_t n = 0;

	for (size_t i = 0; i < G_N_ELEMENTS(counters); i++)
		n += vmq_counter_read(counters[i]);
	return n;
}

void
overflow_reset(Overflow *overflow)
{
	*overflow = (Overflow){.n_dropped = count_dropped()};
}

void
overflow_check(Overflow *overflow, bool is_behind)
{
	int64_t n_dropped = count_dropped();

	overflow->is_suspected |=
		n_dropped != overflow->n_dropped && (overflow->was_behind || is_behind);
	overflow->n_dropped = n_dropped;
	overflow->was_behind = is_behind;
}
