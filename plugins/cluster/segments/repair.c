/* SPDX-License-Identifier: Apache-2.0 */
/* repair.c - counts the copies of segments, and makes those that are missing */
#include "segments/repair.h"

#define BYTES_PER_MS (16 * 1024) /* of files, from one node; no limit while it stops */

#define CALM_MS   2000 /* no repair for so long after members have come or gone */
#define FAILED_MS 1000

/* A count looks at all names, so the pause after it grows with their number. */
#define COUNT_MS     100
#define NAMES_PER_MS 20

#define COPIES_AT_STOP 4 /* at a time */

typedef struct {
	unsigned      n_up, n_staying; /* good copies */
	unsigned      n_free;          /* members that could take one */
	bool          is_new;
	const Fellow *user, *source; /* the first one; the one with the highest rank */
} Copies;

static Copies
find_copies(const Census *census, const VmqSegmentName *name)
{
	Copies copies = {0};

	for (guint i = 0; i < census->fellows->len; i++) {
		const Fellow *fellow = census->fellows->pdata[i];
		unsigned      bits = fellow_is_up(fellow) ? names_get(fellow->names, name) : 0;

		copies.is_new |= (bits & CENSUS_PUTS) != 0;
		if (copies.user == NULL && (bits & CENSUS_USES))
			copies.user = fellow;
		if ((bits & (CENSUS_HAS | CENSUS_DAMAGED)) != CENSUS_HAS) {
			copies.n_free +=
				fellow_is_up(fellow) && fellow_has_disk(fellow) && !fellow->is_stopping;
			continue;
		}
		copies.n_up++;
		copies.n_staying += !fellow->is_stopping;
		if (copies.source == NULL || fellow_rank(fellow, name) > fellow_rank(copies.source, name))
			copies.source = fellow;
	}
	return copies;
}

static bool
is_short(const Repair *repair, const Copies *copies)
{
	return copies->user != NULL && !copies->is_new && copies->n_up > 0 &&
	       copies->n_up < repair->errands->n_copies && copies->n_free > 0;
}

static bool
is_due(const Repair *repair, const VmqSegmentName *name)
{
	const Fellow *self = repair->census->self;
	Copies        copies = find_copies(repair->census, name);

	if (self->is_stopping)
		return copies.n_staying == 0 && copies.n_free > 0 && fellow_has_copy(self, name);
	return copies.source == self && is_short(repair, &copies);
}

bool
repair_has_last_copy(const Repair *repair, const Fellow *fellow)
{
	GHashTableIter iter;
	gpointer       name;

	g_hash_table_iter_init(&iter, fellow->names);
	while (g_hash_table_iter_next(&iter, &name, NULL))
		if (fellow_has_copy(fellow, name) &&
		    find_copies(repair->census, name).n_staying ==
		            (unsigned) (fellow_is_up(fellow) && !fellow->is_stopping))
			return true;
	return false;
}

static void
count_names(Repair *repair, const Fellow *fellow, bool is_one_absent)
{
	GHashTableIter iter;
	gpointer       name, bits;

	g_hash_table_iter_init(&iter, fellow->names);
	while (g_hash_table_iter_next(&iter, &name, &bits)) {
		if (fellow == repair->census->self && is_due(repair, name))
			g_array_append_vals(repair->due, name, 1);
		if (!(GPOINTER_TO_UINT(bits) & CENSUS_USES))
			continue;

		Copies copies = find_copies(repair->census, name);

		if (copies.user != fellow || copies.is_new)
			continue;
		repair->tally.n_short += is_short(repair, &copies);
		repair->tally.n_single += copies.n_up == 1;
		if (copies.n_up == 0 && is_one_absent) {
			repair->tally.n_away++;
			repair->tally.away = *(const VmqSegmentName *) name;
		}
	}
	repair->count_ms += g_hash_table_size(fellow->names) / NAMES_PER_MS;
}

static void
count(Repair *repair)
{
	const Census *census = repair->census;
	bool          is_one_absent = census_find_absent(census, NULL) != NULL;

	if (repair->n_upheavals != census->n_upheavals)
		repair->copy_ms = census->now_ms + (census->self->is_stopping ? 0 : CALM_MS);
	repair->n_changes = census->n_changes;
	repair->n_upheavals = census->n_upheavals;
	repair->count_ms = census->now_ms + COUNT_MS;
	repair->tally = (Tally){0};
	g_array_set_size(repair->due, 0);
	for (guint i = 0; i < census->fellows->len; i++)
		count_names(repair, census->fellows->pdata[i], is_one_absent);
}

static void
on_copied(VmqSegmentResult result, GBytes *blocks, const char *why, void *data)
{
	Repair       *repair = data;
	const Census *census = repair->census;
	uint64_t      bytes = repair->errands->copied_bytes - repair->paid_bytes;

	(void) blocks;
	repair->paid_bytes += bytes;
	repair->n_changes = 0; /* it may still be due */
	if (result != VMQ_SEGMENT_OK)
		repair->copy_ms = census->now_ms + FAILED_MS;
	else if (!census->self->is_stopping)
		repair->copy_ms = MAX(repair->copy_ms, census->now_ms - COUNT_MS) +
		                  (int64_t) (bytes / BYTES_PER_MS) + 1;
	census->ops->on_repaired(census->data, result, why);
}

void
repair_run(Repair *repair)
{
	const Census *census = repair->census;
	const GQueue *running = &repair->errands->queues[ERRAND_COPY];
	unsigned      most = census->self->is_stopping ? COPIES_AT_STOP : census->awaited == NULL;

	if (repair->n_upheavals != census->n_upheavals ||
	    (repair->n_changes != census->n_changes && census->now_ms >= repair->count_ms))
		count(repair);
	while (repair->due->len > 0 && running->length < most && census->now_ms >= repair->copy_ms) {
		/* Not always the same one first, which may fail each time. */
		guint          i = (guint) (census->last_id % repair->due->len);
		VmqSegmentName name = g_array_index(repair->due, VmqSegmentName, i);

		g_array_remove_index_fast(repair->due, i);
		if (is_due(repair, &name))
			errands_copy(repair->errands, &name, on_copied, repair);
	}
}

void
repair_init(Repair *repair, Errands *errands)
{
	*repair = (Repair){errands->census, errands,
	                   .due = g_array_new(false, false, sizeof(VmqSegmentName))};
}

void
repair_clear(Repair *repair)
{
	g_array_unref(repair->due);
}
