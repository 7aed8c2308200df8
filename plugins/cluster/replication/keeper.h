/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.h - stores the agent's state, and this node's replicas of journals
 *
 * The *keeper* writes to disk if the persist plugin is loaded, and otherwise keeps everything in memory. A
 * replica holds a journal's units (atomic groups of records) since the start of its last complete snapshot.
 * A *new copy* is a replacement for the replica that is still being received. store/map.h has more terms.
 *
 * Requests run on background threads, in order for each journal. A callback never runs before the
 * requesting call has returned, or after keeper_free().
 *
 * Owner:   the member (failover/member.h).        Threads: control.
 */
#pragma once

#include "replication/replica.h"

#include <vibemq/replicas.h>

typedef struct Keeper Keeper;

/* Loads and checks the state and all replicas; blocks. The broker must have read its journal. */
Keeper *keeper_new(VmqHost *host, GError **error);
void    keeper_free(Keeper *keeper); /* accepts NULL */

bool keeper_has_disk(const Keeper *keeper);

/* ---- what was found at the start; the keeper owns the results ---- */

GBytes *keeper_get_state(const Keeper *keeper); /* NULL if none was saved */

/* These return the journal IDs (uint64_t) of intact replicas, and of damaged or missing ones. */
const GArray *keeper_get_whole(const Keeper *keeper);
const GArray *keeper_get_lost(const Keeper *keeper);

/*
 * Keeps the damaged replicas for salvage, by moving all IDs from keeper_get_lost() to keeper_get_whole().
 * A plain keeper_read() still fails for these replicas. Call this function before any request.
 */
void keeper_keep_damaged(Keeper *keeper);

uint64_t keeper_get_own(const Keeper *keeper); /* what keeper_set_own() had saved, or 0 */

/* Starts the node empty, setting its old state and replicas aside. Call it before any request. */
void keeper_renew(Keeper *keeper);

/* ---- requests ---- */

/* Atomically replaces the stored state, even on a full disk. Retries until that succeeds. */
void keeper_save(Keeper *keeper, GBytes *state, VmqInvokeFunc on_saved, void *data);

/* Saves the ID of the broker's own journal, so the next start notices if that journal is gone. */
void keeper_set_own(Keeper *keeper, uint64_t journal);
bool keeper_is_own_saved(const Keeper *keeper);

/* Begin a new copy, append size-prefixed units (split at any byte), and make it the replica. */
void            keeper_begin(Keeper *keeper, uint64_t journal);
ReplicaProgress keeper_add(Keeper *keeper, uint64_t journal, VmqBytes units);
void            keeper_replace(Keeper *keeper, uint64_t journal);

/*
 * Calls func() once the earlier requests for this journal, and the last keeper_set_own(), are on
 * disk. A failed write is logged, and syncs then report `has_failed` until the next keeper_begin().
 */
typedef void (*KeeperSyncFunc)(void *data, uint64_t journal, bool has_failed);

void keeper_sync(Keeper *keeper, uint64_t journal, KeeperSyncFunc func, void *data);

/* Returns whether a replica will exist after the pending requests. A new copy does not count. */
bool keeper_has_replica(const Keeper *keeper, uint64_t journal);

/* Returns where the replica of a journal ends, or all zeros if there is none. */
VmqJournalExtent keeper_get_extent(const Keeper *keeper, uint64_t journal);

/* Returns how far the journal is known to be acknowledged, by the watermarks in this replica. */
VmqJournalExtent keeper_get_acknowledged(const Keeper *keeper, uint64_t journal);

/* Deletes any new copy and the replica. With `sets_aside`, the replica is kept for the operator. */
void keeper_discard(Keeper *keeper, uint64_t journal, bool sets_aside);

/*
 * Writes the replica's units, with size prefixes, to a memfd, and deletes any new copy. func() owns
 * `fd`, which is at offset 0. If the replica cannot be read, that is logged, and `fd` is -1.
 */
typedef void (*KeeperReadFunc)(void *data, uint64_t journal, int fd);

void keeper_read(Keeper *keeper, uint64_t journal, KeeperReadFunc func, void *data);

/* Returns why the replica could not be read. Call it only in a KeeperReadFunc whose `fd` is -1. */
const GError *keeper_get_read_error(const Keeper *keeper);

/* An optional function that keeper_read() calls in place of ops->read(), to leave out units. */
typedef bool (*KeeperFilter)(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func, void *data,
                             GError **error);

void keeper_set_filter(Keeper *keeper, KeeperFilter filter);

/* Blocks until all started writes have ended. It does not flush the buffers of keeper_add(). */
void keeper_wait(const Keeper *keeper);

/*
 * Call this before execve(). It blocks until all requests have run. On a node without a disk, it
 * passes the state and the replicas on to keeper_new() in the next program.
 */
void keeper_hand_over(Keeper *keeper);
