/* SPDX-License-Identifier: Apache-2.0 */
/* lookups.c - which claims of a peer can be answered */
#include "ownership/lookups.h"

typedef struct {
	uint64_t last;
	unsigned n_left;
} Batch;

uint64_t
lookups_begin(Lookups *lookups)
{
	Batch *batch = g_new0(Batch, 1);

	batch->n_left = 1;
	g_queue_push_tail(&lookups->batches, batch);
	return lookups->n_finished + lookups->batches.length;
}

void
lookups_add(Lookups *lookups)
{
	((Batch *) g_queue_peek_tail(&lookups->batches))->n_left++;
}

void
lookups_set_last(Lookups *lookups, uint64_t claim)
{
	((Batch *) g_queue_peek_tail(&lookups->batches))->last = claim;
}

bool
lookups_done(Lookups *lookups, uint64_t number)
{
	Batch *batch;

	if (number <= lookups->n_finished)
		return false;
	batch = g_queue_peek_nth(&lookups->batches, (guint) (number - lookups->n_finished - 1));
	batch->n_left--;
	return true;
}

bool
lookups_take(Lookups *lookups, uint64_t *claim)
{
	Batch *batch = g_queue_peek_head(&lookups->batches);

	if (batch == NULL || batch->n_left > 0)
		return false;
	*claim = batch->last;
	g_free(g_queue_pop_head(&lookups->batches));
	lookups->n_finished++;
	return true;
}

void
lookups_drop(Lookups *lookups)
{
	lookups->n_finished += lookups->batches.length;
	g_queue_clear_full(&lookups->batches, g_free);
}
