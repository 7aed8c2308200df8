/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h - a session as it is at one moment, for a backup, and back
 *
 * A snapshot holds references to the messages of its session, which goes on meanwhile. It has what
 * the journal would have, except for the will, and with the messages of segments in place of their
 * names. Its parts are the entries of journal/backup.h.
 *
 * Threads: the worker of the session; snapshot_free() on any.
 */
#pragma once

#include "journal/backup.h"
#include "session/session.h"

typedef struct Snapshot Snapshot;

/* Whether the session outlives its connection. A backup has only these. */
bool      snapshot_is_needed(const Session *session);
BackupKey snapshot_get_key(const Session *session);

/* Whether it belongs to a bridge or an export, so that even a new broker has it. */
bool snapshot_is_own(const Session *session);
bool snapshot_is_connected(const Session *session);

/*
 * The shared messages that have been written. It serves one snapshot at a time, of any worker, and has
 * at most BACKUP_MAX_SHARED of them. Beyond that, messages stay in their parts.
 */
typedef struct SnapshotTable SnapshotTable;

SnapshotTable *snapshot_table_new(void);
void           snapshot_table_free(void *table);

/* Returns the bytes that were hashed since the last call: work that the size of the parts does not show. */
size_t snapshot_table_take_work(SnapshotTable *table);

Snapshot *snapshot_new(const Session *session, SnapshotTable *table);
void      snapshot_free(Snapshot *snapshot); /* accepts NULL */

typedef enum {
	SNAPSHOT_MORE,
	SNAPSHOT_WAITS, /* for a segment: call again in a later turn */
	SNAPSHOT_DONE,
	SNAPSHOT_FAILED,
} SnapshotStep;

/* Appends the next part, if there is one now, behind the shared entries that it needs. */
SnapshotStep snapshot_put_part(Snapshot *snapshot, Buf *out);
const char  *snapshot_get_failure(const Snapshot *snapshot); /* after SNAPSHOT_FAILED */

/*
 * Makes a session from its first part, or adds a further one. If the client has a session here
 * already, the two are merged. Returns why the part was left out, or NULL.
 * `shared` maps the digest of each reference to its message, and may be NULL if there are none.
 */
const char *snapshot_load(const BackupEntry *part, GHashTable *shared);

/*
 * Makes such a message from its entry; NULL: that is malformed. `name` is its name in the journal. If it
 * had that before, queues share the segments that have it.
 */
VmqMsg *snapshot_load_shared(const BackupEntry *entry, uint64_t name);

/* Whether the session of this part is here, and further parts should wait until it has written a segment. */
bool snapshot_load_is_behind(const BackupEntry *part);
