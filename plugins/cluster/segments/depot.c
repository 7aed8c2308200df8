/* SPDX-License-Identifier: Apache-2.0 */
/* depot.c - keeps the segments of long queues on several nodes */
#include "segments/depot.h"

#include "segments/repair.h"
#include "segments/request.h"
#include "segments/sweep.h"

/* A name that changes its journal may seem unused for so long. */
#define SETTLE_MS 5000

/* The map is not changed for each short backlog. */
#define LINGER_MS 10000

struct Depot {
	Census    census;
	Transfers transfers;
	Errands   errands;
	Repair    repair;
	Sweep     sweep;
	int64_t   settled_ms; /* from then on no segment is thought to be out of reach */
	int64_t   empty_ms;   /* from then on the cluster counts as one without segments */
};

static bool
is_running(const Depot *depot)
{
	return depot->census.map != NULL && depot->census.self->is_known;
}

static bool
knows_names(const Census *census)
{
	for (guint i = 0; i < census->fellows->len; i++)
		if (((const Fellow *) census->fellows->pdata[i])->names.n > 0)
			return true;
	return false;
}

static unsigned
count(const Depot *depot, Finding finding)
{
	return names_count(&depot->repair.findings, finding);
}

static bool
is_one_away(const Depot *depot)
{
	return count(depot, FOUND_NONE) > 0 && census_find_absent(&depot->census, NULL) != NULL;
}

void
depot_look(Depot *depot, const Map *map, uint64_t own_disk, int64_t now_ms)
{
	Census *census = &depot->census;

	census->now_ms = now_ms;
	census_look(census, map, own_disk);

	bool is_blind = !sweep_hears_all_journals(census);

	if (is_blind || is_one_away(depot))
		depot->settled_ms = now_ms + SETTLE_MS;
	if (knows_names(census) || (is_blind && map_has_segments(map)))
		depot->empty_ms = now_ms + LINGER_MS;
}

void
depot_run(Depot *depot, int64_t now_ms)
{
	Census *census = &depot->census;

	census->now_ms = now_ms;
	if (!is_running(depot))
		return;
	do {
		while (census->loopback.length > 0) {
			g_autoptr(GBytes) message = g_queue_pop_head(&census->loopback);

			depot_receive(depot, census->self->process, wire_view(message));
		}
		transfers_run(&depot->transfers);
		errands_run(&depot->errands);
		repair_run(&depot->repair);
		sweep_run(&depot->sweep);
	} while (census->loopback.length > 0);
	census_run(census);
}

bool
depot_receive(Depot *depot, uint64_t process, VmqBytes message)
{
	Census *census = &depot->census;
	Fellow *from = census_find(census, process);
	Memo    memo;

	if (!memo_unpack(message, &memo))
		return false;
	if (from == NULL || !is_running(depot))
		return true;
	census_take(census, from, &memo);
	transfers_take(&depot->transfers, from, &memo);
	request_take(census, from, &memo);
	sweep_take(&depot->sweep, from, &memo);
	census->ops->wake(census->data);
	return true;
}

void
depot_answer(Depot *depot, uint64_t ticket, VmqSegmentResult result, GBytes *bytes, const char *why)
{
	transfers_answer(&depot->transfers, ticket, result, bytes, why);
	sweep_answer(&depot->sweep, ticket, result == VMQ_SEGMENT_OK);
	depot->census.ops->wake(depot->census.data);
}

void
depot_note_scrub(Depot *depot, const VmqSegmentName *name, VmqSegmentResult result, const char *why)
{
	census_note_read(&depot->census, name, result, why);
}

void
depot_put(Depot *depot, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data)
{
	errands_put(&depot->errands, name, file, done, data);
}

void
depot_read(Depot *depot, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data)
{
	errands_read(&depot->errands, name, offset, done, data);
}

void
depot_use(Depot *depot, const VmqSegmentName *name)
{
	census_change(&depot->census, name, CENSUS_USES, 0);
	sweep_note_use(&depot->sweep, name);
}

void
depot_unuse(Depot *depot, const VmqSegmentName *name, bool is_private)
{
	census_change(&depot->census, name, is_private ? CENSUS_ENDED : 0, CENSUS_USES);
	if (is_private)
		census_remove_copy(&depot->census, name);
}

static bool
has_handed_over(const Depot *depot)
{
	const Census *census = &depot->census;

	if (depot->transfers.fetches.length > 0)
		return false;
	return names_count(&census->self->names, CENSUS_HAS) == 0 ||
	       (census->self->is_stopping && !repair_is_counting(&depot->repair) &&
	        census->changed.n == 0 && count(depot, FOUND_OWED) == 0 &&
	        !census_has_newcomer(census));
}

bool
depot_needs_member(const Depot *depot, const MapMember *member)
{
	const Census *census = &depot->census;
	const Fellow *fellow = g_hash_table_lookup(census->by_disk, &member->disk);

	if (!member->has_disk || !map_knows_segments(member))
		return false;
	if (!is_running(depot))
		return member->has_segments;
	if (member->disk == census->self->disk)
		return !has_handed_over(depot);
	if (!member->has_segments && census->now_ms >= depot->empty_ms)
		return false;

	/* It may have got copies of which it could not tell any more. */
	return fellow == NULL || fellow->is_heard || census->now_ms < depot->settled_ms ||
	       repair_is_counting(&depot->repair) || is_one_away(depot) ||
	       (member->is_leaving && count(depot, FOUND_SHORT) > 0);
}

DepotStatus
depot_get_status(const Depot *depot)
{
	const Census *census = &depot->census;
	DepotStatus   status = {census->now_ms < depot->empty_ms,
	                        count(depot, FOUND_SHORT),
	                        count(depot, FOUND_SINGLE),
	                        .n_last = count(depot, FOUND_LAST),
	                        .n_owed = count(depot, FOUND_OWED),
	                        .is_counting = repair_is_counting(&depot->repair)};
	NameEntry     away = {0};

	if (is_one_away(depot) && names_next(&depot->repair.findings, FOUND_NONE, &away)) {
		status.absent = census_find_absent(census, &away.name);
		status.n_away = count(depot, FOUND_NONE);
	}
	for (guint i = 0; status.has_segments && i < census->fellows->len; i++) {
		const Fellow *fellow = census->fellows->pdata[i];

		if (!fellow_is_up(fellow) && fellow->member != NULL)
			status.untold = fellow->member->name;
	}
	return status;
}

void
depot_add_copy(Depot *depot, const VmqSegmentName *name)
{
	census_change(&depot->census, name, CENSUS_HAS, 0);
}

void
depot_start(Depot *depot)
{
	census_start(&depot->census);
}

Depot *
depot_new(uint64_t process, unsigned n_copies, const DepotOps *ops, void *data)
{
	Depot *depot = g_new0(Depot, 1);

	census_init(&depot->census, process, ops, data);
	transfers_init(&depot->transfers, &depot->census);
	depot->errands = (Errands){&depot->census, &depot->transfers, n_copies};
	depot->repair = (Repair){&depot->census, &depot->errands};
	sweep_init(&depot->sweep, &depot->repair);
	return depot;
}

void
depot_free(Depot *depot)
{
	errands_clear(&depot->errands);
	repair_clear(&depot->repair);
	sweep_clear(&depot->sweep);
	transfers_clear(&depot->transfers);
	census_clear(&depot->census);
	g_free(depot);
}
