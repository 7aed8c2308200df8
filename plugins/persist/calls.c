/* SPDX-License-Identifier: Apache-2.0 */
/* calls.c - the calls to the file system that have not returned yet */
#include "calls.h"

#include <stdatomic.h>

/* If all are taken, older calls are being watched. */
#define N_SLOTS 32

static _Atomic uint64_t slots[N_SLOTS], n_calls;

unsigned
calls_begin(void)
{
	uint64_t number = ++n_calls;
	unsigned i = 0;

	for (uint64_t none = 0; i < N_SLOTS; i++, none = 0)
		if (atomic_compare_exchange_strong(&slots[i], &none, number))
			break;
	return i;
}

void
calls_end(const unsigned *slot)
{
	if (*slot < N_SLOTS)
		slots[*slot] = 0;
}

uint64_t
calls_find_oldest(void)
{
	uint64_t oldest = 0;

	for (unsigned i = 0; i < N_SLOTS; i++) {
		uint64_t number = slots[i];

		if (number != 0 && (oldest == 0 || number < oldest))
			oldest = number;
	}
	return oldest;
}
