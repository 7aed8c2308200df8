/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replica.h - the receiving end of replication: this node's copy of one journal
 *
 * store/map.h and stream.h define the terms. These rules ensure that nothing is lost:
 *
 *  - A replica accepts data only from the writer and epoch named in the map that this node has saved. So
 *    after taking a journal over, this node never confirms anything to the old writer, even if it restarts
 *    or deletes the copy.
 *  - A replica confirms only what is synced to disk, and keeps its old copy until a new one is complete.
 *  - The copy may be deleted only if the map does not list it, and the journal's epoch in that map
 *    is later than the epoch of the last part received.
 *
 * The state of its stream is:
 *
 *   NONE       before the first part, after a failure, and while this node is the writer
 *   BUILDING   while it fills a new copy beside the old one
 *   WHOLE      when the new copy has replaced the old one
 *
 * This module does no I/O and reads no clock. Owner: the agent. Threads: one.
 */
#pragma once

#include "replication/stream.h"
#include "store/map.h"

typedef struct Replica Replica;

/*
 * An *extent* says where a copy ends. `round` is the ID of the last snapshot that begins in the
 * copy; later snapshots have higher IDs. `n_units` counts the units since that snapshot began. Both
 * are 0 if there is no copy, or if its extent is unknown.
 */
typedef struct {
	uint64_t round, n_units;
} ReplicaExtent;

static inline bool
replica_reaches_further(ReplicaExtent a, ReplicaExtent b)
{
	return a.round != b.round ? a.round > b.round : a.n_units > b.n_units;
}

typedef enum {
	REPLICA_UNREADABLE, /* The units are malformed or too new; the host has logged that. */
	REPLICA_INCOMPLETE,
	REPLICA_COMPLETE, /* the copy has a whole snapshot: vmq_journal_copy_is_complete() */
} ReplicaProgress;

/*
 * The host stores replicas with these functions. They may be asynchronous, and a crash may lose
 * unsynced data. For each journal, they must take effect in the order of the calls, also relative
 * to AgentOps.open, AgentOps.close and AgentOps.discard.
 */
typedef struct {
	/* Begins an empty *new copy* beside the journal's copy. An earlier new copy is deleted. */
	void (*begin)(void *data, uint64_t journal);

	/* Appends to the new copy, or to the journal's copy if there is no new one. */
	ReplicaProgress (*add)(void *data, uint64_t journal, VmqBytes units);

	/* Syncs the new copy, and then makes it the journal's copy in one step. */
	void (*replace)(void *data, uint64_t journal);

	/* Syncs, then calls agent_synced() or agent_sync_failed(). Several may be pending. */
	void (*sync)(void *data, uint64_t journal);
} ReplicaDiskOps;

typedef struct {
	const ReplicaDiskOps *disk;
	void                 *disk_data;
	void (*send)(void *data, uint64_t process, const StreamReceipt *receipt); /* may be lost */
	void *send_data;
} ReplicaHost;

/*
 * Creates the receiving end for a journal. `has_copy` says that a copy is already on disk. `epoch` is then
 * the latest epoch in which that copy may have been written. `host` must outlive the Replica.
 */
Replica *replica_new(uint64_t journal, bool has_copy, uint64_t epoch, const ReplicaHost *host,
                     int64_t now_ms);
void     replica_free(Replica *replica); /* accepts NULL */

/* These handle a received part and a finished sync. `entry` must be from the map on our disk. */
void replica_receive(Replica *replica, const MapJournal *entry, uint64_t process,
                     const StreamPart *part, int64_t now_ms);
void replica_synced(Replica *replica, const MapJournal *entry);

/* Ends the stream, ignoring later parts. Returns false if it is not WHOLE, or still syncing. */
bool replica_end_stream(Replica *replica);

/* Asks the writer for a new stream, if the current one is WHOLE. The request may be lost. */
void replica_request_renewal(Replica *replica, const MapJournal *entry);

/* Reports a failed sync. The replica then ignores all parts until a new stream begins. */
void replica_fail(Replica *replica);

/* Notes that this node is the journal's writer in `epoch`, and ends the incoming stream. */
void replica_take_over(Replica *replica, uint64_t epoch, int64_t now_ms);

/* Returns whether the copy was received or written in this run, and so is not an old backup. */
bool replica_is_witnessed(const Replica *replica);

bool     replica_has_copy(const Replica *replica);
bool     replica_is_syncing(const Replica *replica);
uint64_t replica_get_epoch(const Replica *replica);
int64_t  replica_get_fed_ms(const Replica *replica); /* when the last part arrived */
