/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_journal.h - the journal of this process's broker, as the agent opens and closes it
 *
 * The broker can restore one journal, once. So it waits until the map says which one is this node's
 * active journal, and a node that has lost it starts its program again.
 *
 * The journal that was *found* on the disk may be another one, which drains elsewhere. As long as the
 * agent counts it as a copy, it becomes a replica before its place is used.
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "relay/shared.h"
#include "replication/keeper.h"

typedef struct OwnJournal OwnJournal;

typedef enum {
	OWN_NONE,     /* the broker waits */
	OWN_OPENED,   /* it waits until the map has the journal, and its place is free */
	OWN_RUNNING,  /* from the restore on */
	OWN_RETIRED,  /* it was drained, and has left the map */
	OWN_DEPOSED,  /* another node has taken it over */
	OWN_SAVING,   /* without a disk, it becomes a replica before the program starts again */
} OwnState;

/* `found` is the journal that the broker has read from its disk; 0: none. */
OwnJournal *own_journal_new(Cluster *cluster, Keeper *keeper, Agent *agent, uint64_t found,
                            bool is_marked);
void        own_journal_free(OwnJournal *own); /* accepts NULL */

OwnState own_journal_get_state(const OwnJournal *own);
uint64_t own_journal_get_id(const OwnJournal *own); /* 0: none */

/* For AgentOps, and only for the journal with that id. */
void own_journal_open(OwnJournal *own, const MapJournal *entry);
void own_journal_drain(OwnJournal *own);
void own_journal_close(OwnJournal *own);
void own_journal_snapshot(OwnJournal *own);
void own_journal_release(OwnJournal *own, uint64_t position);

/* The keeper is about to be asked for this journal. If it is the one that was found, it gets it. */
void own_journal_vacate(OwnJournal *own, uint64_t journal, bool is_for_stream);

/* AgentOps.get_extent, for any journal. */
ReplicaExtent own_journal_get_extent(const OwnJournal *own, uint64_t journal);

/* AgentOps.discard, for any journal. */
void own_journal_discard(OwnJournal *own, uint64_t journal, bool sets_aside);

/* VmqFollowerOps.take. */
void own_journal_take(OwnJournal *own, VmqBytes units, uint64_t end);

/*
 * In OWN_OPENED, when the map has the journal: the broker starts with this later state of the one that was
 * found. Returns false, and leaves the copy to the caller, if the map has given this node another one.
 */
bool own_journal_start_from(OwnJournal *own, VmqJournalCopy *copy);

/* After each event of the agent. */
void own_journal_tend(OwnJournal *own);

/* It was deposed, and the agent is not called any more. Starts the program again, soon. */
void own_journal_begin_anew(OwnJournal *own);
