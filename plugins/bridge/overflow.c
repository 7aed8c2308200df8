/* SPDX-License-Identifier: Apache-2.0 */
/* overflow.c - notices that the queue of a connected bridge has dropped messages */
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
overflow_begin(Overflow *overflow)
{
	g_assert(overflow->inquiry == NULL);
	*overflow = (Overflow){.n_of_broker = count_dropped()};
}

void
overflow_end(Overflow *overflow)
{
	g_clear_pointer(&overflow->inquiry, inquiry_free);
}

static void
take_answer(Overflow *overflow, const QueueFigures *figures)
{
	if (figures == NULL || figures->n_dropped == overflow->n_of_session)
		return;
	overflow->n_of_session = figures->n_dropped;
	overflow->has_dropped = true;
}

void
overflow_check(Overflow *overflow, VmqHost *host, const char *name)
{
	if (overflow->inquiry != NULL && inquiry_is_answered(overflow->inquiry)) {
		take_answer(overflow, inquiry_find(overflow->inquiry, name));
		overflow_end(overflow);
	}

	int64_t n_dropped = count_dropped();

	if (overflow->inquiry == NULL && n_dropped != overflow->n_of_broker) {
		overflow->n_of_broker = n_dropped;
		overflow->inquiry = inquiry_new(host, name);
	}
}
