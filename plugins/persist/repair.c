/* SPDX-License-Identifier: Apache-2.0 */
/* repair.c - decides what follows when the journal, a replica or a segment is found damaged */
#include "repair.h"

#include <stdatomic.h>

#include <internal/damage.h>
#include <internal/segment.h>
#include <internal/timeline.h>
#include <vibemq/journal.h>

/* The scrub's ID for the broker's journal. That of a replica is its journal, which is never 0. */
#define OWN_JOURNAL 0

struct Repair {
	VmqHost    *host;
	const char *folder;
	VmqCounter  damages;
	Scrubber   *scrubber;
	ScrubLog   *scrub;

	/* The last damage that the start has found. */
	char    *where;
	uint64_t segment;

	_Atomic uint64_t new_damage; /* A segment for repair_update(), or 0. */
};

static void
compact(Repair *repair, uint64_t damaged_segment)
{
	repair->new_damage = damaged_segment;
	vmq_journal_follow_round(repair->host);
}

static void
on_log_damaged(uint64_t journal, uint64_t segment, const char *path, void *data)
{
	Repair          *repair = data;
	g_autofree char *text = g_strdup_printf(
		"a check in the background has found %s damaged or missing, so %s", path,
		journal == OWN_JOURNAL ? "the journal is written again from memory"
				       : "its writer is asked for a new replica");

	vmq_counter_add(repair->damages, 1);
	vmq_warn("persist", "%s. Check the disk", text);
	vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_WARN, "scrub", 1, "%s", text);
	if (journal == OWN_JOURNAL)
		compact(repair, segment);
	else
		vmq_replicas_note_damage(journal);
}

/* A cluster that copies segments replaces this watcher with its own. */
static void
on_segment_scrubbed(G_GNUC_UNUSED const VmqSegmentName *name, VmqSegmentResult result,
                    const char *why, G_GNUC_UNUSED void *unused)
{
	if (result == VMQ_SEGMENT_DAMAGED || result == VMQ_SEGMENT_MISSING)
		vmq_damage_report(why, "queued messages may be lost: %s", why);
}

Repair *
repair_new(VmqHost *host, const char *folder, VmqCounter damages)
{
	Repair *repair = g_new(Repair, 1);

	*repair = (Repair){host, folder, damages, scrubber_new(on_log_damaged, repair)};
	repair->scrub = scrub_log_begin(repair->scrubber, folder, OWN_JOURNAL);
	vmq_shelf_watch_scrub(on_segment_scrubbed, NULL);
	return repair;
}

void
repair_free(Repair *repair)
{
	vmq_shelf_watch_scrub(NULL, NULL);
	scrub_log_end(repair->scrub);
	scrubber_free(repair->scrubber);
	g_free(repair->where);
	g_free(repair);
}

void
repair_note_damage(Repair *repair, const WalDamage *damage)
{
	g_free(repair->where);
	repair->where = wal_damage_describe(damage);
	repair->segment = damage->segment;
}

void
repair_start(Repair *repair, bool has_lost)
{
	if (has_lost) {
		g_autofree char *key =
			g_strdup_printf("%" G_GUINT64_FORMAT " %s", repair->segment, repair->where);

		vmq_damage_report(key, "the journal in %s was damaged, and changes are lost: %s",
		                  repair->folder, repair->where);
		/* After the compaction no start would find the damage again. */
		vmq_damage_flush();
	}
	if (repair->where != NULL)
		compact(repair, repair->segment);
	scrubber_start(repair->scrubber);
}

void
repair_update(Repair *repair, Wal *wal)
{
	uint64_t segment = atomic_exchange(&repair->new_damage, 0);

	if (segment != 0)
		wal_set_damaged(wal, segment);
	scrub_log_update(repair->scrub, wal);
}

Scrubber *
repair_scrub_replicas(Repair *repair)
{
	Scrubber *scrubber = scrubber_new(on_log_damaged, repair);

	scrubber_start(scrubber);
	return scrubber;
}
