/* SPDX-License-Identifier: Apache-2.0 */
/* own_journal.c - starts and ends the journal that the cluster map assigns to this broker */
#include "failover/own_journal.h"

#include "failover/drain.h"
#include "failover/program.h"
#include "failover/tap.h"
#include "relay/directory.h"
#include "replication/keeper_priv.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include <internal/damage.h>
#include <internal/replicas.h>
#include <internal/timeline.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

#define VACATE_AGAIN_MS 2000

/* While our last run's journal is made a replica, buffers may take 1/16 of the memory limit. */
#define UNWRITTEN_DIVISOR 16

#define BIT(n) (1u << (n))

struct OwnJournal {
	Cluster *cluster;
	Keeper  *keeper;
	OwnState state;
	Tap      tap;
	uint64_t named_cluster; /* the cluster's ID, once it is written to the journal; else 0 */

	/* note_identity() uses these to wait until the journal's ID is on the local disk. */
	uint64_t mark;     /* First it waits for vmq_journal_is_safe(mark); 0: not yet begun. */
	uint64_t flushed;  /* Then it waits until this position is on disk; 0: not yet begun. */
	bool     is_noted; /* The wait is over, and the keeper has been told the ID. */

	Identity at_start;
	/* The ID of our last run's journal; 0 once it is restored, made a replica or discarded. */
	uint64_t found;

	/* These three are used while our last run's journal is turned into a replica. */
	VmqJournalCopy *copy;
	int64_t         again_ms;   /* when to retry writing the replica; 0 unless that failed */
	bool            has_stream; /* The journal's new writer will send us a fresh replica. */
};

static void
set_state(OwnJournal *own, OwnState next)
{
	static const unsigned may_follow[] = {
		[OWN_NONE] = BIT(OWN_OPENED),
		[OWN_OPENED] = BIT(OWN_NONE) | BIT(OWN_RUNNING),
		[OWN_RUNNING] = BIT(OWN_RETIRED) | BIT(OWN_DEPOSED),
		[OWN_RETIRED] = 0,
		[OWN_DEPOSED] = BIT(OWN_SAVING),
		[OWN_SAVING] = 0,
	};

	g_assert((may_follow[own->state] & BIT(next)) != 0);
	own->state = next;
}

OwnState
own_journal_get_state(const OwnJournal *own)
{
	return own->state;
}

uint64_t
own_journal_get_id(const OwnJournal *own)
{
	return own->tap.journal;
}

/* ---- our last run's journal, which was found on disk at the start ---- */

static void
forget_found(OwnJournal *own)
{
	own->found = own->cluster->vacating = 0;
	own->again_ms = 0;
	g_clear_pointer(&own->copy, vmq_journal_copy_free);
	keeper_set_own(own->keeper, 0);
}

/* Returns whether we may drop our last run's journal, as the map no longer lists our copy. */
static bool
is_dispensable(const OwnJournal *own)
{
	return own->at_start.is_marked && agent_count_listed(own->tap.agent, own->found) == 0;
}

static void
on_vacated(void *data, uint64_t journal, bool has_failed)
{
	OwnJournal *own = data;

	if (own->cluster->vacating != journal)
		return;
	if (!has_failed || is_dispensable(own)) {
		forget_found(own);
		return;
	}
	own->again_ms = vmq_now_ms() + VACATE_AGAIN_MS;
	vmq_warn_limited(60000, "cluster",
	                 "this node cannot start, because its former journal cannot be kept as a "
	                 "replica: free some space on its disk");
}

typedef struct {
	const OwnJournal *own;
	uint64_t          n_unwritten;
} Writing;

/*
 * Adds a part of our last run's journal to the replica that is made from it. Now and then it waits for the
 * disk, so that the journal is not in memory twice. Blocking is harmless, as there are no clients yet.
 */
static void
write_part(VmqBytes part, void *data)
{
	Writing *writing = data;
	uint64_t limit = vmq_memory_get_limit();

	keeper_add(writing->own->keeper, writing->own->found, part);
	writing->n_unwritten += part.size;
	if (limit != 0 && writing->n_unwritten > limit / UNWRITTEN_DIVISOR) {
		keeper_wait(writing->own->keeper);
		writing->n_unwritten = 0;
	}
}

static void
write_replica(OwnJournal *own)
{
	keeper_begin(own->keeper, own->found);
	vmq_journal_copy_pack_parts(own->copy, write_part, &(Writing){.own = own});
	keeper_replace(own->keeper, own->found);
}

static void
report_alone(const OwnJournal *own)
{
	const char *text = "ran without the cluster while its sessions failed over, so what it "
			   "stored meanwhile is set aside in a folder aside-*";

	vmq_error("cluster", "this node %s", text);
	vmq_damage_report(NULL, "%s %s", own->cluster->node_id, text);
}

void
own_journal_vacate(OwnJournal *own, uint64_t journal, bool is_for_stream)
{
	if (journal == 0 || journal != own->found)
		return;
	own->has_stream = is_for_stream;
	if (own->copy != NULL)
		return;
	own->copy = vmq_journal_take_copy(own->cluster->host);
	own->cluster->vacating = journal;
	if (own->at_start.stored.was_alone) {
		report_alone(own);
		write_replica(own);
		keeper_discard(own->keeper, journal, true);
	}
	write_replica(own);
	keeper_sync(own->keeper, journal, on_vacated, own);
}

/* Retries making a replica of our last run's journal, or waits for its new writer to send one. */
static void
vacate_again(OwnJournal *own)
{
	bool has_replica = keeper_has_replica(own->keeper, own->found);

	if (own->has_stream && !has_replica && !is_dispensable(own))
		return;
	own->again_ms = 0;
	if (!own->has_stream)
		write_replica(own);
	keeper_sync(own->keeper, own->found, on_vacated, own);
}

ReplicaExtent
own_journal_get_extent(const OwnJournal *own, uint64_t journal)
{
	VmqJournalExtent extent = journal == own->found
	                                  ? vmq_journal_get_found_extent(own->cluster->host)
	                                  : keeper_get_extent(own->keeper, journal);

	return (ReplicaExtent){extent.round, extent.n_units};
}

ReplicaExtent
own_journal_get_acknowledged(const OwnJournal *own, uint64_t journal)
{
	VmqJournalExtent extent = keeper_get_acknowledged(own->keeper, journal);

	/*
	 * A replica that was made from our last run's journal does not know how much was acknowledged. So use
	 * what we read from that journal at the start: where a clean stop ended it, or else its watermarks.
	 */
	if (extent.round == 0 && journal == own->at_start.found)
		extent = own->at_start.stored.stopped_at;
	if (extent.round == 0 && journal == own->at_start.found)
		extent = vmq_journal_get_found_acknowledged();
	return (ReplicaExtent){extent.round, extent.n_units};
}

void
own_journal_discard(OwnJournal *own, uint64_t journal, bool sets_aside)
{
	bool is_found = journal == own->found;

	/* A journal that was written without a map may have data that no other node has. */
	sets_aside |= is_found && !own->at_start.is_marked;
	if (is_found && own->at_start.stored.was_alone && own->copy == NULL) {
		report_alone(own);
		sets_aside = true;
	}
	if (is_found && sets_aside && own->copy == NULL) {
		own->copy = vmq_journal_take_copy(own->cluster->host);
		write_replica(own);
	}
	keeper_discard(own->keeper, journal, sets_aside);
	if (is_found)
		forget_found(own);
}

/* ---- the agent ---- */

void
own_journal_open(OwnJournal *own, const MapJournal *entry)
{
	g_assert(entry->state == MAP_ACTIVE);
	set_state(own, OWN_OPENED);
	own->tap.journal = entry->id;
}

static void
on_empty(void *data)
{
	const OwnJournal *own = data;

	if (own->state == OWN_RUNNING)
		agent_drained(own->tap.agent, own->tap.journal);
}

void
own_journal_drain(OwnJournal *own)
{
	drain_begin(own->cluster, on_empty, own);
}

void
own_journal_close(OwnJournal *own)
{
	const Map *map = agent_get_map(own->tap.agent);

	if (own->state == OWN_OPENED) {
		set_state(own, OWN_NONE);
		own->tap.journal = 0;
		return;
	}
	set_state(own, own->cluster->is_drained && map_find_journal(map, own->tap.journal) == NULL
	                       ? OWN_RETIRED
	                       : OWN_DEPOSED);
	vmq_journal_follow_end(own->cluster->host, VMQ_FOLLOW_HOLD);
	if (own->state == OWN_RETIRED)
		keeper_set_own(own->keeper, 0);
}

void
own_journal_snapshot(OwnJournal *own)
{
	if (own->state == OWN_RUNNING) /* If not, the restore will write a snapshot. */
		vmq_journal_follow_round(own->cluster->host);
}

void
own_journal_release(OwnJournal *own, uint64_t position)
{
	tap_release(&own->tap, position);
	if (own->tap.released > 0)
		vmq_journal_follow_safe(own->cluster->host, own->tap.released, VMQ_FOLLOW_SAFE);
}

/* ---- the start ---- */

static void
restore(OwnJournal *own, const MapJournal *entry, VmqJournalCopy *later)
{
	VmqHost *host = own->cluster->host;
	bool     is_found = own->found == entry->id;

	g_assert(own->copy == NULL && (is_found || !keeper_has_replica(own->keeper, entry->id)));
	set_state(own, OWN_RUNNING);
	own->found = 0;
	own->cluster->was_restored = is_found;
	directory_set_own(own->cluster, entry->id, entry->writer_disk, entry->origin);
	vmq_journal_follow_safe(host, 0, VMQ_FOLLOW_HOLD);
	vmq_journal_write_watermarks();
	vmq_journal_follow_begin(host);
	if (is_found)
		vmq_journal_restore(host, later);
	else
		vmq_journal_restore_empty(host);
}

static void
try_to_start(OwnJournal *own)
{
	const Map        *map = agent_get_map(own->tap.agent);
	const MapJournal *entry = map != NULL ? map_find_journal(map, own->tap.journal) : NULL;

	if (entry == NULL)
		return;
	/*
	 * If the map assigns us our last run's journal, restore it. If it assigns us a new one, that would
	 * overwrite the old one. So first make the old one a replica, and wait until its ID is gone from the
	 * saved state.
	 */
	if (own->found == entry->id || (own->found == 0 && keeper_is_own_saved(own->keeper)))
		restore(own, entry, NULL);
	else if (own->copy == NULL)
		own_journal_vacate(own, own->found, false);
}

bool
own_journal_start_from(OwnJournal *own, VmqJournalCopy *copy)
{
	if (own->found != own->tap.journal)
		return false;
	restore(own, map_find_journal(agent_get_map(own->tap.agent), own->found), copy);
	return true;
}

/*
 * Saves the journal's ID in the keeper, so that the next start notices if the journal is missing.
 * The journal must be on the local disk first. vmq_journal_is_safe() does not prove that, as it may
 * be true when only replicas have the data.
 */
static void
note_identity(OwnJournal *own)
{
	VmqHost *host = own->cluster->host;

	if (own->cluster->stage == CLUSTER_RESTORING || !keeper_has_disk(own->keeper))
		return;
	if (own->mark == 0)
		own->mark = vmq_journal_mark();
	if (own->flushed == 0 && vmq_journal_is_safe(own->mark))
		own->flushed = vmq_journal_flush(host);
	own->is_noted = own->flushed != 0 && vmq_journal_is_on_disk(host, own->flushed);
	if (own->is_noted)
		keeper_set_own(own->keeper, own->tap.journal);
}

/* Writes the cluster's ID into the journal; see "Damage" in docs/internals/failover.md. */
static void
name_cluster(OwnJournal *own)
{
	const Map *map = agent_get_map(own->tap.agent);

	if (own->named_cluster == map->cluster || own->cluster->stage == CLUSTER_RESTORING ||
	    !keeper_has_disk(own->keeper) || map_find_journal(map, own->tap.journal) == NULL)
		return;
	own->named_cluster = map->cluster;
	vmq_journal_identity_add((JournalIdentity){.cluster = map->cluster});
}

void
own_journal_tend(OwnJournal *own)
{
	if (own->again_ms != 0 && vmq_now_ms() >= own->again_ms)
		vacate_again(own);
	if (own->state == OWN_OPENED)
		try_to_start(own);
	if (own->state != OWN_RUNNING)
		return;
	name_cluster(own);
	vmq_journal_follow_slowest(tap_get_pace(&own->tap));
	if (own->tap.released > 0)
		cluster_note_release(own->cluster);
	if (!own->is_noted)
		note_identity(own);
}

/* ---- the end ---- */

static void
restart(const OwnJournal *own)
{
	vmq_timeline_add(VMQ_EVENT_RUN, VMQ_LOG_WARN, "restart", 0,
	                 "%s cannot go on with its journal, and ends this run to join anew",
	                 own->cluster->node_id);
	vmq_history_close();
	/* If a stop was requested, exit instead: the restarted program would keep running. */
	if (vmq_stop_is_requested())
		_exit(EXIT_SUCCESS);
	keeper_hand_over(own->keeper);
	program_restart();
	vmq_error("cluster", "the program cannot be started again: %s", g_strerror(errno));
	_exit(EXIT_FAILURE);
}

void
own_journal_note_stop(OwnJournal *own)
{
	if (own->state == OWN_RETIRED)
		vmq_journal_identity_add((JournalIdentity){.is_retired = true});
	else if (own->state == OWN_RUNNING)
		vmq_journal_identity_add((JournalIdentity){.stopped_at = own->tap.released_extent});
}

void
own_journal_begin_anew(OwnJournal *own)
{
	vmq_warn("cluster",
	         "this node was taken for dead, and another one has taken over its sessions: it "
	         "closes all connections, and joins again");
	if (keeper_has_disk(own->keeper) ||
	    agent_count_listed(own->tap.agent, own->tap.journal) == 0)
		restart(own);
	set_state(own, OWN_SAVING);
	keeper_begin(own->keeper, own->tap.journal);
	vmq_journal_follow_pace(own->cluster->host, vmq_journal_follow_begin(own->cluster->host));
}

void
own_journal_take(OwnJournal *own, VmqBytes units, uint64_t end)
{
	if (own->state == OWN_SAVING) {
		vmq_journal_follow_pace(own->cluster->host, end);
		if (keeper_add(own->keeper, own->tap.journal, units) != REPLICA_COMPLETE)
			return;
		keeper_replace(own->keeper, own->tap.journal);
		restart(own);
	}
	g_assert(own->state == OWN_RUNNING);
	for (VmqBytes rest = units, unit; keeper_take_unit(&rest, &unit);)
		vmq_journal_extend(&own->tap.extent, unit);
	tap_append(&own->tap, units, end);
}

/* ---- creating and freeing ---- */

OwnJournal *
own_journal_new(Cluster *cluster, Keeper *keeper, Agent *agent, const Identity *identity)
{
	OwnJournal *own = g_new0(OwnJournal, 1);

	own->cluster = cluster;
	own->keeper = keeper;
	own->tap.agent = agent;
	own->found = identity->found;
	own->at_start = *identity;
	return own;
}

void
own_journal_free(OwnJournal *own)
{
	if (own == NULL)
		return;
	tap_clear(&own->tap);
	g_clear_pointer(&own->copy, vmq_journal_copy_free);
	g_free(own);
}
