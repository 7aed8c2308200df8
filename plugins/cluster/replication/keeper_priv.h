/* SPDX-License-Identifier: Apache-2.0 */
/* keeper_priv.h - what keeper.c and keeper_memory.c share */
#pragma once

#include "replication/keeper.h"

/* A packed unit has its size in front, little-endian. */
#define KEEPER_HEAD_BYTES sizeof(uint32_t)

/* A store in memory. A replica lives as long as its handle; the state is not kept. */
extern const VmqReplicasOps keeper_memory_ops;

/* Takes a unit from the start of packed ones; false if no whole one is there. */
bool keeper_take_unit(VmqBytes *packed, VmqBytes *unit);

/* Packs the replica into a file, which is at its beginning afterwards. `to` may be -1, which fails. */
bool keeper_write_file(const VmqReplicasOps *ops, void *handle, KeeperFilter filter, int to,
                       GError **error);

/*
 * What a process leaves to the program that replaces it: files in memory that stay open, and whose
 * names say what they are. `journal` is 0 for the state.
 */
typedef enum { KEEPER_STATE, KEEPER_OWN, KEEPER_REPLICA, KEEPER_N_KINDS } KeeperKind;

typedef void (*KeeperInheritFunc)(KeeperKind kind, uint64_t journal, VmqBytes content, void *data);

int  keeper_create_bequest(KeeperKind kind, uint64_t journal); /* -1: see errno */
bool keeper_hand_over_state(GBytes *bytes, uint64_t own, GError **error);
bool keeper_inherit(KeeperInheritFunc func, void *data, GError **error); /* closes the files */
