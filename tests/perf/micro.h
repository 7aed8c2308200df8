/* SPDX-License-Identifier: Apache-2.0 */
/*
 * micro.h - repeats single operations of vibemqd, so that their instructions can be counted
 *
 * A scenario prepares everything, performs its operation n times, cleans up, and returns a result
 * that shows that the work was done, such as the number of deliveries. The instructions of the
 * operation are the difference between two runs with different n. Therefore everything else in a
 * scenario must not depend on n, on the time or on random numbers.
 *
 * Threads: one.
 */
#pragma once

#include "messages.h"

#include <vibemq/types.h>

typedef struct {
	const char *name; /* without spaces; NULL ends a table */
	uint64_t (*run)(unsigned n);
	unsigned    results;      /* of a single operation */
	unsigned    n_operations; /* the runs have n and 3 n operations */
	const char *description;
} Micro;

extern const Micro micro_mqtt[], micro_core[], micro_relay[], micro_cluster[], micro_tls[];

#define MICRO_TOPIC "site/7/line/42/temperature"
#define MICRO_PAYLOAD_BYTES 64

extern const uint8_t micro_payload[MICRO_PAYLOAD_BYTES];

static inline VmqDraft
micro_draft(uint8_t qos)
{
	VmqDraft draft = draft_of(MICRO_TOPIC, "", qos);

	draft.payload = (VmqBytes){micro_payload, MICRO_PAYLOAD_BYTES};
	return draft;
}

/*
 * Makes the compiler assume that `data` has changed. With link-time optimisation it could otherwise
 * perform an operation on the same bytes only once.
 */
static inline void
micro_touch(const void *data)
{
	__asm__ volatile("" : : "r"(data) : "memory");
}
