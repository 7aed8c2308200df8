/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replica.h - the copy that this node has of one journal
 *
 * The rules, on which it depends that nothing is lost:
 *
 *  - It takes parts only of the epoch and from the writer that the map *on this node's disk* names.
 *    So that map is the fence: once a node has taken a journal over, the old writer gets no receipt
 *    from it, also after a restart, and also when the copy has been deleted.
 *  - It confirms only what is synced.
 *  - It keeps its old copy until a new one is complete.
 *  - It may be deleted only if a later epoch than that of its last part leaves it out.
 *
 * The stream is
 *
 *	NONE		before the first part, after units that cannot be read, and while this node writes
 *	BUILDING	while it fills a new copy beside the old one
 *	WHOLE		when the new copy has replaced the old one
 *
 * Pure.        Owner: the agent.        Threads: one.
 */
#pragma once

#include "replication/stream.h"
#include "store/map.h"

typedef struct Replica Replica;

/*
 * How far a copy reaches: the name of the last snapshot that has begun in it, and the units since. Later
 * snapshots have higher names, whoever writes them. All 0: there is no copy, or nothing is known.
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
	REPLICA_UNREADABLE, /* the units are malformed or of a later version; the host has logged that */
	REPLICA_INCOMPLETE,
	REPLICA_COMPLETE, /* the copy has a whole snapshot: vmq_journal_copy_is_complete() */
} ReplicaProgress;

/*
 * The disk. What is asked for one journal takes effect in that order, which includes open, close and
 * discard of AgentOps. It may all happen later, and a crash may lose what is not synced.
 */
typedef struct {
	/* Begins an empty *new copy* beside the journal's copy. An earlier new copy is deleted. */
	void (*begin)(void *data, uint64_t journal);

	/* Appends to the new copy, or to the journal's copy if there is no new one. */
	ReplicaProgress (*add)(void *data, uint64_t journal, VmqBytes units);

	/* Syncs the new copy, and then makes it the journal's copy in one step. */
	void (*replace)(void *data, uint64_t journal);

	/* Calls agent_synced() when all of the above is on the disk, or agent_sync_failed(). Several may be under way. */
	void (*sync)(void *data, uint64_t journal);
} ReplicaDiskOps;

typedef struct {
	const ReplicaDiskOps *disk;
	void                 *disk_data;
	void (*send)(void *data, uint64_t process, const StreamReceipt *receipt); /* may be lost */
	void *send_data;
} ReplicaHost;

/* `has_copy`: the disk has a copy already, which counts as one of `epoch`. `host` must stay valid. */
Replica *replica_new(uint64_t journal, bool has_copy, uint64_t epoch, const ReplicaHost *host,
                     int64_t now_ms);
void     replica_free(Replica *replica); /* accepts NULL */

/* `entry` is that of the journal in the saved map. */
void replica_receive(Replica *replica, const MapJournal *entry, uint64_t process,
                     const StreamPart *part, int64_t now_ms);
void replica_synced(Replica *replica, const MapJournal *entry);

/* If the stream is whole, ignores the rest of it, and returns true. */
bool replica_end_stream(Replica *replica);

/* If the stream is whole, asks the writer for a new one. The request may be lost. */
void replica_request_renewal(Replica *replica, const MapJournal *entry);

/* Instead of replica_synced(): the disk has failed. Only a new stream goes on. */
void replica_fail(Replica *replica);

/* This node writes the journal in this epoch, so the copy is the journal itself. */
void replica_take_over(Replica *replica, uint64_t epoch, int64_t now_ms);

/* Whether this process has got or written the copy. One that it has found may be from any time. */
bool replica_is_witnessed(const Replica *replica);

bool     replica_has_copy(const Replica *replica);
bool     replica_is_syncing(const Replica *replica);
uint64_t replica_get_epoch(const Replica *replica);
int64_t  replica_get_fed_ms(const Replica *replica); /* the time of the last part */
