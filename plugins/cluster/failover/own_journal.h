/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_journal.h - starts and ends this broker's own journal, as the agent decides
 *
 * A broker process can restore only one journal, and only once. So it waits until the cluster map
 * (store/map.h) says which journal this node writes. If another node takes that journal over, the
 * program restarts.
 *
 * The *found* journal is the one that was on disk at the start. If it has failed over meanwhile,
 * this node gets a new journal, which overwrites it. The cluster may still need the found one as a
 * copy, so it is first *vacated*: turned into a replica.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "failover/identity.h"
#include "relay/common/shared.h"
#include "replication/keeper.h"

typedef struct OwnJournal OwnJournal;

typedef enum {
	OWN_NONE, /* The broker waits for the agent to assign it a journal. */

	/* The assigned journal is not in the map yet, or the found one is not yet vacated. */
	OWN_OPENED,

	OWN_RUNNING, /* The broker restores or writes the journal. */
	OWN_RETIRED, /* The journal has given all its sessions away, and has left the map. */
	OWN_DEPOSED, /* Another node has taken the journal over. */

	/*
	 * A deposed node without a disk copies its journal into a replica, in case the new writer
	 * fails. Then it restarts. Replicas in memory survive that; the journal does not.
	 */
	OWN_SAVING,
} OwnState;

OwnJournal *own_journal_new(Cluster *cluster, Keeper *keeper, Agent *agent,
                            const Identity *identity);
void        own_journal_free(OwnJournal *own); /* accepts NULL */

OwnState own_journal_get_state(const OwnJournal *own);

uint64_t own_journal_get_id(const OwnJournal *own); /* 0 if no journal is assigned */

/* These five implement the AgentOps of the same names, for this node's own journal only. */
void own_journal_open(OwnJournal *own, const MapJournal *entry);
void own_journal_drain(OwnJournal *own);
void own_journal_close(OwnJournal *own);
void own_journal_snapshot(OwnJournal *own);
void own_journal_release(OwnJournal *own, uint64_t position);

/*
 * If `journal` is the found one, turns it into a replica. Call it before asking the keeper for that
 * replica. Set `is_for_stream` if the journal's new writer is about to send a fresh copy.
 */
void own_journal_vacate(OwnJournal *own, uint64_t journal, bool is_for_stream);

/* Returns where this node's copy of a journal ends, be it the found journal or a replica. */
ReplicaExtent own_journal_get_extent(const OwnJournal *own, uint64_t journal);

/* Returns how far this node's copy of a journal is known to have been acknowledged. */
ReplicaExtent own_journal_get_acknowledged(const OwnJournal *own, uint64_t journal);

/*
 * Deletes this node's copy of a journal, be it the found one or a replica. The copy is set aside
 * for the operator instead if `sets_aside` is true, or if it was written without a map.
 */
void own_journal_discard(OwnJournal *own, uint64_t journal, bool sets_aside);

/* Replicates units that the broker has just written. `end` is the position after them. */
void own_journal_take(OwnJournal *own, VmqBytes units, uint64_t end);

/*
 * Starts the broker from `copy`, a newer state of the found journal (adoption.h). Call it in
 * OWN_OPENED, when the assigned journal is in the map. Returns false, and leaves the copy to the
 * caller, if the assigned journal is not the found one.
 */
bool own_journal_start_from(OwnJournal *own, VmqJournalCopy *copy);

/*
 * Lets the broker restore its journal as soon as that is possible, and from then on tells it the
 * position of the slowest replica. Call it after each event that the agent has handled.
 */
void own_journal_tend(OwnJournal *own);

/*
 * Restarts the program. Call it in OWN_DEPOSED, and do not call the agent afterwards. If the node
 * must first save its journal (OWN_SAVING), the call returns, and the restart follows later.
 */
void own_journal_begin_anew(OwnJournal *own);

/* Notes in the journal that it has retired, or else how far it is replicated. Call it at exit. */
void own_journal_note_stop(OwnJournal *own);
