/* SPDX-License-Identifier: Apache-2.0 */
/*
 * vault.h - the store of <vibemq/replicas.h>, in folders beside the files of the broker's journal
 *
 *	cluster				the catalog (catalog.h)
 *	replica-JOURNAL-NUMBER		a write-ahead log (wal.h): a replica if the catalog lists it
 *	aside-TIME-JOURNAL-NUMBER	one that was set aside; only the operator removes it
 *	aside-TIME-cluster		the same for a catalog
 *
 * A write of the catalog is the one step that replaces or discards a replica. Folders are removed or
 * renamed after it, or else at the next start. If that write fails, the change stays in memory, and
 * takes effect with the next one.
 *
 * vault_read() passes on all readable units of a damaged replica, and then fails with G_FILE_ERROR_IO.
 *
 * Threads: as in VmqReplicasOps. Only a thread of the vault uses the catalog.
 */
#pragma once

#include "scrub.h"
#include "wal.h"

#include <vibemq/replicas.h>

#define CATALOG_FOLDER "cluster"

typedef struct {
	const char *path;    /* for messages */
	Folders    *folders; /* the vault takes it over, also if it cannot be opened */
	WalConfig   most;    /* the upper limits, as for the broker's journal */

	/* Of g_atomic_rc_box_alloc(): so much of the disk is left to that journal. */
	_Atomic uint64_t *leave_bytes;

	/* The vault takes it over. The ID of a log is its journal. May be NULL. */
	Scrubber *scrubber;
} VaultSetup;

void *vault_open(const VaultSetup *setup, VmqReplicasFound *found, GError **error);
void  vault_close(void *store);
bool  vault_renew(void *store, GError **error);
bool  vault_save(void *store, GBytes *state, uint64_t own, GError **error);
void *vault_hold(void *store, uint64_t journal);
void  vault_release(void *handle);
bool  vault_has_replica(void *handle);
bool  vault_begin(void *handle, GError **error);
bool  vault_add(void *handle, const VmqBytes *units, size_t n, GError **error);
bool  vault_replace(void *handle, GError **error);
bool  vault_read(void *handle, VmqUnitFunc func, void *data, GError **error);
bool  vault_discard(void *handle, bool sets_aside, GError **error);

/* The VmqReplicasOps whose open() calls vault_open(). */
#define VAULT_OPS(open_)                                                                         \
	{                                                                                        \
		.open = (open_), .close = vault_close, .renew = vault_renew, .save = vault_save, \
		.hold = vault_hold, .release = vault_release, .has_replica = vault_has_replica,  \
		.begin = vault_begin, .add = vault_add, .replace = vault_replace,                \
		.read = vault_read, .discard = vault_discard,                                    \
	}

/* Gives each segment below this folder a second name, which the cluster does not delete. */
void vault_keep_segments(const char *path);
