/* SPDX-License-Identifier: Apache-2.0 */
/* repair.c - counts the copies of segments, and makes those that are missing */
#include "segments/repair.h"

#define BYTES_PER_MS (16 * 1024) /* of files, from one node; no limit while it stops */

#define CALM_MS   2000 /* no repair for so long after members have come or gone */
#define FAILED_MS 1000

/* After a pass over all that is due, for the news of its copies. Also the most that the rate catches up. */
#define PAUSE_MS 100

/* A recount of all names at once would delay hellos, so that members seem to go and come again. */
#define NAMES_PER_RUN 1024

/* At a time. */
#define MAX_COPIES        128
#define MAX_COPYING_BYTES (UINT64_C(8) << 20)

typedef struct {
	unsigned           n_up, n_staying;                   /* good copies */
	unsigned           n_free;                            /* members that could take one */
	unsigned           own_bits, all_bits, stopping_bits; /* LocationBits */
	const SegmentPeer *source;                            /* the holder with the highest rank */
} Copies;

static Copies
find_copies(const Locations *locations, const VmqSegmentName *name)
{
	Copies copies = {0};

	for (guint i = 0; i < locations->peers->len; i++) {
		const SegmentPeer *peer = locations->peers->pdata[i];
		unsigned bits = segment_peer_is_up(peer) ? names_get(&peer->names, name) : 0;

		copies.all_bits |= bits;
		copies.own_bits |= peer == locations->self ? bits : 0;
		copies.stopping_bits |= peer->is_stopping ? bits : 0;
		if ((bits & (LOCATION_HAS | LOCATION_DAMAGED)) != LOCATION_HAS) {
			copies.n_free += segment_peer_is_up(peer) && segment_peer_has_disk(peer) &&
			                 !peer->is_stopping;
			continue;
		}
		copies.n_up++;
		copies.n_staying += !peer->is_stopping;
		if (copies.source == NULL ||
		    segment_peer_rank(peer, name) > segment_peer_rank(copies.source, name))
			copies.source = peer;
	}
	return copies;
}

/* A damaged copy cannot be handed over, so this node waits until another one has repaired the segment. */
static unsigned
judge_at_stop(const Repair *repair, const VmqSegmentName *name, const Copies *copies, bool is_short)
{
	if (copies->own_bits & LOCATION_DAMAGED)
		return is_short ? FOUND_OWED : 0;
	if (copies->n_staying == 0)
		return FOUND_OWED | FOUND_LAST |
		       (copies->n_free > 0 ? FOUND_DUE | FOUND_URGENT : 0);
	if (names_get(&repair->jobs->handed_over, name) == 0 ||
	    (copies->n_staying < repair->jobs->n_copies && copies->n_free > 0))
		return FOUND_OWED | FOUND_DUE;
	return 0;
}

static void
judge(Repair *repair, const VmqSegmentName *name)
{
	const SegmentPeer *self = repair->locations->self;
	Copies             copies = find_copies(repair->locations, name);
	unsigned           found = 0;

	if ((copies.all_bits & (LOCATION_USES | LOCATION_PUTS)) == LOCATION_USES) {
		found = copies.n_up == 0 ? FOUND_NONE : copies.n_up == 1 ? FOUND_SINGLE : 0;
		if (copies.n_up > 0 && copies.n_up < repair->jobs->n_copies && copies.n_free > 0)
			found |= FOUND_SHORT;
	}
	if (self->is_stopping && (copies.own_bits & LOCATION_HAS))
		found |= judge_at_stop(repair, name, &copies, found & FOUND_SHORT);
	else if ((found & FOUND_SHORT) && copies.source == self)
		found |= FOUND_DUE | (copies.all_bits & LOCATION_DAMAGED ? FOUND_URGENT : 0);

	/* What a stopping node has, it would pass on again. */
	if ((copies.own_bits & ~copies.stopping_bits & LOCATION_HAS) &&
	    !(copies.all_bits & LOCATION_USES))
		found |= FOUND_UNUSED;
	names_put(&repair->findings, name, found);
}

static void
count(Repair *repair)
{
	Locations *locations = repair->locations;

	if (locations->has_all_changed)
		repair->n_stale = NAMES_BUCKETS;
	locations->has_all_changed = false;
	for (unsigned most = locations->changed.n + NAMES_PER_RUN;
	     repair->n_stale > 0 && locations->changed.n < most; repair->n_stale--) {
		names_add_bucket(&locations->changed, &repair->findings, repair->bucket, NAMES_ANY);
		for (guint i = 0; i < locations->peers->len; i++) {
			const SegmentPeer *peer = locations->peers->pdata[i];

			names_add_bucket(&locations->changed, &peer->names, repair->bucket,
			                 peer == locations->self ? NAMES_ANY : LOCATION_USES);
		}
		repair->bucket = (repair->bucket + 1) % NAMES_BUCKETS;
	}
	for (NameEntry one = {0}; names_next(&locations->changed, NAMES_ANY, &one);)
		judge(repair, &one.name);
	names_clear(&locations->changed);
	if (repair->n_stale > 0)
		locations->ops->wake(locations->data);
}

bool
repair_is_counting(const Repair *repair)
{
	return repair->locations->has_all_changed || repair->n_stale > 0;
}

static void
pause_for(Repair *repair, int64_t pause_ms)
{
	repair->copy_us = MAX(repair->copy_us, (repair->locations->now_ms + pause_ms) * 1000);
}

static void
on_copied(VmqSegmentResult result, G_GNUC_UNUSED GBytes *blocks, G_GNUC_UNUSED const char *why,
          void *data)
{
	Repair *repair = data;

	if (result != VMQ_SEGMENT_OK)
		pause_for(repair, repair->locations->self->is_stopping ? PAUSE_MS : FAILED_MS);
}

/* A stop has little time, and its sessions and last copies come first. */
static Finding
choose_work(const Repair *repair)
{
	const Locations *locations = repair->locations;

	if (!locations->self->is_stopping)
		return locations->awaited != NULL ? FOUND_URGENT : FOUND_DUE;
	for (unsigned i = 0; i < locations->map->n_journals; i++)
		if (locations->map->journals[i].writer == locations->self->process)
			return FOUND_URGENT;
	return names_count(&repair->findings, FOUND_URGENT) > 0 ? FOUND_URGENT : FOUND_DUE;
}

static void
copy_next(Repair *repair, Finding work)
{
	const VmqSegmentName *name = &repair->cursor.name;
	bool                  is_stopping = repair->locations->self->is_stopping;
	SegmentJobKind        kind = is_stopping && work == FOUND_DUE ? JOB_HAND_OVER : JOB_COPY;

	if (!names_next(&repair->findings, work, &repair->cursor)) {
		pause_for(repair, PAUSE_MS);
	} else if (names_get(&repair->jobs->copying, name) == 0) {
		uint64_t size = jobs_copy(repair->jobs, kind, name, on_copied, repair);

		pause_for(repair, -PAUSE_MS);
		repair->copy_us += is_stopping ? 0 : (int64_t) (size * 1000 / BYTES_PER_MS);
	}
}

void
repair_run(Repair *repair)
{
	const Locations   *locations = repair->locations;
	const SegmentJobs *jobs = repair->jobs;

	count(repair);
	if (repair_is_counting(repair))
		return;
	if (repair->n_membership_changes != locations->n_membership_changes)
		repair->copy_us =
			(locations->now_ms + (locations->self->is_stopping ? 0 : CALM_MS)) * 1000;
	repair->n_membership_changes = locations->n_membership_changes;

	Finding work = choose_work(repair);

	while (names_count(&repair->findings, work) > 0 &&
	       locations->now_ms * 1000 >= repair->copy_us && jobs->copying.n < MAX_COPIES &&
	       jobs->copying_bytes < MAX_COPYING_BYTES)
		copy_next(repair, work);
}

void
repair_clear(Repair *repair)
{
	names_clear(&repair->findings);
}
