/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.h - what this node keeps for the cluster: its state, and its replicas of journals
 *
 * With the plugin persist they are on the disk, beside the node's own journal. Otherwise they are in
 * memory. A replica is the units as they came, from the beginning of the last complete round on.
 *
 * Requests take effect in their order, on a thread of their own. No callback comes from within the
 * call that asks for it, or after keeper_free().
 *
 * Owner:   the member (failover/member.h).        Threads: control.
 */
#pragma once

#include "replication/replica.h"

#include <vibemq/replicas.h>

typedef struct Keeper Keeper;

/* In VmqFollowerOps.fetch. It reads and checks all that the disk has, and blocks meanwhile. */
Keeper *keeper_new(VmqHost *host, GError **error);
void    keeper_free(Keeper *keeper); /* accepts NULL */

bool keeper_has_disk(const Keeper *keeper);

/* ---- what was there at the start ---- */

GBytes *keeper_get_state(const Keeper *keeper); /* NULL: none was saved. The keeper owns it. */

/* Of uint64_t: the journals whose replicas are whole; and those that are missing or damaged. */
const GArray *keeper_get_whole(const Keeper *keeper);
const GArray *keeper_get_lost(const Keeper *keeper);

/*
 * Moves the lost replicas of a disk to keeper_get_whole(), although keeper_read() will fail for
 * them. Their writers replace them, or they are salvaged. Call it before any request.
 */
void keeper_keep_damaged(Keeper *keeper);

uint64_t keeper_get_own(const Keeper *keeper); /* see keeper_set_own(); 0: none */

/* This is a new disk from now on: the state and all replicas are set aside. Before any request. */
void keeper_renew(Keeper *keeper);

/* ---- requests ---- */

/* Replaces the state in one step, also on a full disk. Is repeated until it succeeds. */
void keeper_save(Keeper *keeper, GBytes *state, VmqInvokeFunc on_saved, void *data);

/* Notes which journal the broker's own one is, so that the next start misses it if it is gone. */
void keeper_set_own(Keeper *keeper, uint64_t journal);
bool keeper_is_own_saved(const Keeper *keeper);

/* As in ReplicaDiskOps. Units are packed as VmqFollowerOps.take gets them, and may be cut anywhere. */
void            keeper_begin(Keeper *keeper, uint64_t journal);
ReplicaProgress keeper_add(Keeper *keeper, uint64_t journal, VmqBytes units);
void            keeper_replace(Keeper *keeper, uint64_t journal);

/*
 * Calls func() when the earlier requests for this journal, and keeper_set_own(), are on the disk. If
 * one of them has failed, which is logged, that is so for all calls until keeper_begin().
 */
typedef void (*KeeperSyncFunc)(void *data, uint64_t journal, bool has_failed);

void keeper_sync(Keeper *keeper, uint64_t journal, KeeperSyncFunc func, void *data);

/* Whether there is a replica, once the requests so far have taken effect. A new copy is none yet. */
bool keeper_has_replica(const Keeper *keeper, uint64_t journal);

/* How far that replica reaches. */
VmqJournalExtent keeper_get_extent(const Keeper *keeper, uint64_t journal);

/* Returns how much of the journal the replica shows to be acknowledged (VmqWatermarks). */
VmqJournalExtent keeper_get_acknowledged(const Keeper *keeper, uint64_t journal);

/* Removes the replica and a new copy; or keeps the replica in a folder for the operator. */
void keeper_discard(Keeper *keeper, uint64_t journal, bool sets_aside);

/*
 * Deletes a new copy, and writes the replica into a file in memory, packed as above. func() takes
 * over `fd`, which is at the beginning; -1: it cannot be read, which is logged.
 */
typedef void (*KeeperReadFunc)(void *data, uint64_t journal, int fd);

void keeper_read(Keeper *keeper, uint64_t journal, KeeperReadFunc func, void *data);

/* Within a KeeperReadFunc that gets -1, returns why the replica could not be read. */
const GError *keeper_get_read_error(const Keeper *keeper);

/* Later calls of keeper_read() use `filter` in the place of ops->read(). NULL: they read all. */
typedef bool (*KeeperFilter)(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func, void *data,
                             GError **error);

void keeper_set_filter(Keeper *keeper, KeeperFilter filter);

/* Blocks until the disk has the units that were passed to it, and their memory is free. */
void keeper_wait(const Keeper *keeper);

/*
 * The program is about to replace itself (execve()). Without a disk this passes the state and the
 * replicas on to its keeper_new(). Blocks until all requests have taken effect.
 */
void keeper_hand_over(Keeper *keeper);
