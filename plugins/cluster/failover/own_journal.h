/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_journal.h - starts and ends this broker's own journal, as the agent decides
 *
 * The broker can restore only one journal, once. So it waits until the cluster map (store/map.h)
 * says which journal this node writes. If another node takes that over, the program restarts.
 *
 * The found journal (identity.h) may be a different one, which has failed over meanwhile. While it
 * still counts as a copy, it is *vacated*: turned into a replica before the new one overwrites it.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "failover/identity.h"
#include "relay/shared.h"
#include "replication/keeper.h"

typedef struct OwnJournal OwnJournal;

typedef enum {
	OWN_NONE, /* The broker waits for the agent to assign it a journal. */

	/*
	 * A journal is assigned. The broker waits until the map has it. If the found journal is a
	 * different one, it also waits until that is vacated or discarded.
	 */
	OWN_OPENED,

	OWN_RUNNING, /* The broker restores or writes the journal. */
	OWN_RETIRED, /* The journal has given all its sessions away, and has left the map. */
	OWN_DEPOSED, /* Another node has taken the journal over. */

	/* A deposed node without a disk makes its journal a replica, which survives execve(). */
	OWN_SAVING,
} OwnState;

OwnJournal *own_journal_new(Cluster *cluster, Keeper *keeper, Agent *agent,
                            const Identity *identity);
void        own_journal_free(OwnJournal *own); /* accepts NULL */

OwnState own_journal_get_state(const OwnJournal *own);

/* Returns the ID of the assigned journal, or 0 if there is none. */
uint64_t own_journal_get_id(const OwnJournal *own);

/* These five implement the AgentOps of the same names, for this node's own journal only. */
void own_journal_open(OwnJournal *own, const MapJournal *entry);
void own_journal_drain(OwnJournal *own);
void own_journal_close(OwnJournal *own);
void own_journal_snapshot(OwnJournal *own);
void own_journal_release(OwnJournal *own, uint64_t position);

/*
 * If `journal` is the found one, turns it into a replica in the keeper. Call it before using the
 * keeper's copy of `journal`. `is_for_stream` says that its new writer will send a fresh copy.
 */
void own_journal_vacate(OwnJournal *own, uint64_t journal, bool is_for_stream);

/* Returns how far this node's copy of a journal reaches, be it the found one or a replica. */
ReplicaExtent own_journal_get_extent(const OwnJournal *own, uint64_t journal);

/* Implements AgentOps.get_acknowledged. */
ReplicaExtent own_journal_get_acknowledged(const OwnJournal *own, uint64_t journal);

/*
 * Deletes this node's copy of a journal, be it the found one or a replica. The copy is set aside
 * for the operator instead if `sets_aside` is true, or if it was written without a map.
 */
void own_journal_discard(OwnJournal *own, uint64_t journal, bool sets_aside);

/* Passes on newly written journal records for replication. `end` is the position after them. */
void own_journal_take(OwnJournal *own, VmqBytes units, uint64_t end);

/*
 * Starts the broker from `copy`, a newer state of the found journal (adoption.h). Call it in
 * OWN_OPENED, when the assigned journal is in the map. Returns false, and leaves the copy to the
 * caller, if the assigned journal is not the found one.
 */
bool own_journal_start_from(OwnJournal *own, VmqJournalCopy *copy);

/*
 * Lets the broker restore its journal once that is possible, and later tells it how far the
 * replicas are. Call it after each event that the agent has handled.
 */
void own_journal_tend(OwnJournal *own);

/*
 * Restarts the program; call it in OWN_DEPOSED. A node without a disk may first pass through
 * OWN_SAVING, and the call then returns. The agent must not be called any more.
 */
void own_journal_begin_anew(OwnJournal *own);

/* Records in the journal that it has retired, or how much was released. Call it last in a stop. */
void own_journal_note_stop(OwnJournal *own);
