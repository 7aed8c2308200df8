/* SPDX-License-Identifier: Apache-2.0 */
/* keeper_priv.h - what keeper.c and keeper_memory.c share */
#pragma once

#include "replication/keeper.h"

/* A *packed* unit is prefixed with its size, in little-endian order. */
#define KEEPER_HEAD_BYTES sizeof(uint32_t)

/* The backend for a node without a disk. Its .release frees the replica, and it has no .save. */
extern const VmqReplicasOps keeper_memory_ops;

/* Takes the first unit off `packed`. Returns false if no complete unit is there. */
bool keeper_take_unit(VmqBytes *packed, VmqBytes *unit);

/* Writes the replica's packed units to the file `to`, and rewinds it. Fails if `to` is -1. */
bool keeper_write_file(const VmqReplicasOps *ops, void *handle, KeeperFilter filter, int to,
                       GError **error);

/*
 * A *bequest* is a memfd that stays open across execve(), so that a node without a disk keeps its data.
 * KEEPER_STATE holds the agent's state. KEEPER_REPLICA holds a replica, with the journal's ID in the file's
 * name. KEEPER_OWN is empty; only its name matters, which has the ID of the node's own journal.
 */
typedef enum { KEEPER_STATE, KEEPER_OWN, KEEPER_REPLICA, KEEPER_N_KINDS } KeeperKind;

typedef void (*KeeperInheritFunc)(KeeperKind kind, uint64_t journal, VmqBytes content, void *data);

int  keeper_create_bequest(KeeperKind kind, uint64_t journal); /* an fd, or -1 with errno set */
bool keeper_hand_over_state(GBytes *bytes, uint64_t own, GError **error);

/* Passes each bequest of the previous program to func(), and closes it. */
bool keeper_inherit(KeeperInheritFunc func, void *data, GError **error);
