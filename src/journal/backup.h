/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backup.h - the entries of a backup, as they are in its file and travel to and from the nodes
 *
 * A file is BACKUP_MAGIC, the version in 32 bits, and then entries. An entry is its kind in one
 * byte, the size of its content in 32 bits, and the content. Numbers are big endian. Entries come
 * in the order of their kinds, except that each session is followed by its further parts.
 *
 * Version 2 added BACKUP_SHARED, which stands among the sessions. A *reference* is a RECEIVER record
 * with a digest in `key`, and without a MESSAGE record in its part. It means the latest shared entry
 * with that digest, which is one of the last BACKUP_MAX_SHARED before it. So a reader needs a table
 * of limited size. Equal digests mean equal messages, and no session has a digest twice.
 *
 * A reader refuses a kind that it does not know, so a new kind needs a new version. Units of
 * records grow by the rules of record.h. Every version stays readable.
 *
 * Threads: any.    Memory: an entry points into the bytes that it was cut from.
 */
#pragma once

#include "journal/record.h"

#define BACKUP_MAGIC   "vibemq backup\n"
#define BACKUP_VERSION 2

#define BACKUP_HEAD_BYTES     5                   /* of an entry */
#define BACKUP_MAX_BYTES      (512 * 1024 * 1024) /* of its content: twice the largest packet */
#define BACKUP_CHECKSUM_BYTES 32
#define BACKUP_MAX_SHARED     65536

typedef enum {
	BACKUP_SETTING = 1, /* a user, role or ban: see BackupSetting */
	BACKUP_RETAINED,    /* a unit with the MESSAGE record of one retained message */
	BACKUP_SESSION,     /* a unit that begins with a SESSION record */
	BACKUP_MORE,        /* the same, with more subscriptions or messages of that session */
	BACKUP_TIMES,       /* when the backup began and ended: 64 bits each, ms since 1970 */
	BACKUP_END,         /* the SHA-256 of all bytes of the file before this entry */
	BACKUP_SHARED,      /* a BackupDigest, and a unit with the MESSAGE record that it names */
} BackupKind;

typedef struct {
	BackupKind kind;
	VmqBytes   content;
} BackupEntry;

void backup_put(Buf *out, BackupKind kind, VmqBytes content);

/* The size of the entry that begins with these BACKUP_HEAD_BYTES. */
uint64_t backup_measure(const uint8_t *head);

/* Takes an entry from the start of `rest`. False: `rest` does not have all of it. */
bool backup_cut(VmqBytes *rest, BackupEntry *entry);

/* What entries hold. The queues of shared groups are no sessions, but their messages count. */
typedef struct {
	uint64_t users, roles, bans, retained, sessions, subscriptions, messages;
	uint64_t references; /* among the messages */
} BackupCounts;

/* Returns what is wrong with the entry, or NULL. Adds what it holds to `counts`. */
const char *backup_check(const BackupEntry *entry, BackupCounts *counts);

/* The functions below take only entries that backup_check() has accepted. */

/* The first record of an entry that is a unit. */
Record backup_first_record(const BackupEntry *entry);

/* An entry of the registry. As content: forget_ms in 64 bits, the key, a NUL, the value, a NUL. */
typedef struct {
	const char *key, *value;
	int64_t     forget_ms;
} BackupSetting;

void          backup_put_setting(Buf *out, const BackupSetting *setting);
BackupSetting backup_read_setting(const BackupEntry *entry);

void backup_put_times(Buf *out, int64_t began_ms, int64_t ended_ms);
void backup_read_times(const BackupEntry *entry, int64_t *began_ms, int64_t *ended_ms);

typedef struct {
	uint8_t bytes[16];
} BackupDigest;

/* For a hash table whose keys begin with a digest. */
guint    backup_digest_hash(gconstpointer digest);
gboolean backup_digest_equal(gconstpointer a, gconstpointer b);

/* `records` are those of the unit, without its version. */
void     backup_put_shared(Buf *out, const BackupDigest *digest, VmqBytes records);
VmqBytes backup_read_shared(const BackupEntry *entry);

/* The records of a part of a session; other entries have none. */
VmqBytes backup_get_records(const BackupEntry *entry);

/* Takes records from `rest` up to the next reference. False: there is none. */
bool backup_cut_reference(VmqBytes *rest, Record *reference);

/* Appends the unit of a part, with a placeholder MESSAGE record before each reference. */
void backup_expand(Buf *out, const BackupEntry *part);

/* A short name for a session, the same on all nodes. Client identifiers may have 64 KiB. */
typedef struct {
	char text[33];
} BackupKey;

BackupKey backup_key(VmqBytes client_id, VmqBytes mount);
