/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wal.h - a write-ahead log: keeps units on disk, in their order, and returns them after a restart
 *
 * A unit is a sequence of bytes that this log does not interpret. Units are numbered from 1, also
 * across restarts. wal_commit() writes some of them; after a crash they are there as a whole or not
 * at all, and once it has returned true they are there.
 *
 * Space is freed in rounds. Between wal_round_begin() and wal_round_end() the caller writes again
 * everything that still matters. What is older than the round is then no longer needed.
 *
 * After any error but a full disk nothing more can be written, because nobody knows what has
 * reached the disk: each later call fails, too. What was committed before is there after a restart.
 *
 * Threads: one at a time. Functions that set an error block while they wait for the disk.
 * Memory:  a commit is copied while it is written. wal_open() needs as much as the largest unit, twice.
 */
#pragma once

#include "disk.h"

typedef struct Wal Wal;

typedef struct {
	uint64_t segment_bytes; /* size of a file, at most 1 GiB */
	uint64_t round_bytes;   /* written between two rounds, besides as much as a round copies */

	/*
	 * If this is not 0, a new log begins with files of this size, and the two values above are upper
	 * limits, which a log reaches only if it and its disk are large.
	 */
	uint64_t first_segment_bytes;

	uint64_t leave_bytes; /* see wal_set_leave() */
} WalConfig;

/* Files from 512 KiB to 16 MiB, and up to 32 MiB between two rounds. */
extern const WalConfig wal_default_config;

/* A part of the log that could not be read, although a later commit or the end note names it. */
typedef struct {
	const char *file; /* its name; NULL: it is missing */
	uint64_t    segment;
	uint64_t    offset; /* in the file of the segment */
	uint64_t    n_bytes;
	uint64_t n_units; /* 0 if only copies were lost, or if the oldest units of the log were */
} WalDamage;

/* Says where it is, for example "00000001.wal is damaged from byte 4096 to 8192". */
char *wal_damage_describe(const WalDamage *damage);

typedef struct {
	void (*on_unit)(uint64_t number, VmqBytes unit, void *data);
	void (*on_damage)(const WalDamage *damage, void *data);

	/*
	 * After each file. It may take minutes until all are read. Returns whether to go on; otherwise
	 * reading fails with G_FILE_ERROR_INTR.
	 */
	bool (*on_progress)(uint64_t n_bytes, uint64_t n_all_bytes, void *data);

	/*
	 * After the last unit: how many bytes a round would write now. Units of more than `large`
	 * bytes count twice, as they may leave as much of a file unused. NULL: the log never begins
	 * with a draft, unless it had an unfinished one already.
	 */
	uint64_t (*count_needed)(uint64_t large, void *data);
} WalEvents;

typedef struct {
	uint64_t used_bytes;  /* the part of the log that is still needed */
	uint64_t file_bytes;  /* all files, also those that will be used again */
	uint64_t round_bytes; /* copied by the last round: what is needed */
	uint64_t n_commits;   /* since wal_open() */
} WalStats;

/*
 * Calls `events` with what the log contains, oldest first. If it returns a log, everything that it
 * has reported is safe on disk, unless wal_is_draft(), or the disk had no space even to overwrite a block:
 * then it is safe with the first commit. The disk must outlive the log.
 */
Wal *wal_open(Disk *disk, const WalConfig *config, const WalEvents *events, void *data,
              GError **error);
void wal_close(Wal *wal); /* accepts NULL */

/*
 * Calls `events` in the same way, but writes nothing. It can be used while no log is open, or before
 * anything else is done with an open one. Without a log, stats->file_bytes is 0.
 */
bool wal_inspect(Disk *disk, const WalEvents *events, void *data, WalStats *stats, GError **error);

/*
 * Whether the disk is so full that the caller has to begin with a round, before it writes anything else.
 * Nothing of it counts before wal_round_end() and another commit: if the program ends earlier, the log
 * has what it had before, and the next start uses the same files again.
 */
bool wal_is_draft(const Wal *wal);

/* The number that the next unit will get. All units below it are safe. */
uint64_t wal_get_next_unit(const Wal *wal);

/*
 * Writes the units, and waits until they are safe. `n_units` may be 0. If the error is
 * G_FILE_ERROR_NOSPC, the disk is full, and the same can succeed later.
 */
bool wal_commit(Wal *wal, const VmqBytes *units, size_t n_units, GError **error);

/*
 * Returns how many of the first units should be committed together, so that they fit into a file of
 * the usual size. A full disk has no room for a larger one. A single unit may have any size.
 */
size_t wal_fit(const Wal *wal, const VmqBytes *units, size_t n_units);

/*
 * Adds the files that another round may need, and does a small part of what need not be done during
 * a commit: prepares the next file, or removes one that is not needed. To be called after each
 * commit, and again while *is_done is false and there is nothing to commit.
 */
bool wal_maintain(Wal *wal, bool *is_done, GError **error);

bool wal_round_is_due(const Wal *wal);
bool wal_round_keeps_room(const Wal *wal); /* after wal_maintain(): else it is soon full */

/* Returns the number of the first unit of the round. It and all later ones outlive the round. */
uint64_t wal_round_begin(Wal *wal);

/* After wal_open(): the round goes on that began with this unit, which has to fit into a file. */
void wal_round_resume(Wal *wal, uint64_t first_unit);

/*
 * Of the units that were just committed, so many bytes are copies that belong to the round. The next
 * one begins when twice as much is in the log, besides WalConfig.round_bytes.
 */
void wal_round_copied(Wal *wal, uint64_t n_bytes);

/* Everything that still matters has been committed since wal_round_begin(). */
void wal_round_end(Wal *wal);

typedef enum {
	/*
	 * Another round might not fit. From now on only units may be written that are part of a
	 * round or make the next one smaller.
	 */
	WAL_FULL,
	WAL_TIGHT, /* it will soon be full, unless a round finds that less is needed */
	WAL_ROOMY,
} WalSpace;

WalSpace wal_get_space(const Wal *wal);

/*
 * Whether a commit has found no space inside the log's own files, because the file system copies on
 * write. These are no reserve then, whatever wal_get_space() says, and a commit that succeeds proves
 * nothing. It ends when wal_maintain() finds free space on the disk.
 */
bool wal_lacks_blocks(const Wal *wal);

/* Each byte of a unit needs room three times, and some padding. */
#define WAL_ROOM_PER_BYTE 4

/* Roughly how many bytes of units can be committed until it is full, without more files. */
uint64_t wal_get_room(const Wal *wal);

/* From now on wal_maintain() adds files for so much room, as far as the disk can easily spare them. */
void wal_want_room(Wal *wal, uint64_t n_bytes);

/*
 * While this is set, wal_maintain() fills the next file with zeros even if the log is still growing. That
 * doubles what is written, but on ext4 it almost halves the time of a small commit.
 */
void wal_want_fast_syncs(Wal *wal, bool is_wanted);

/* After so many more, a round still fits. */
uint64_t wal_get_reserve(const Wal *wal);

/* ---- damage ---- */

/*
 * Writes the end note (end_note.h) if the log has reached another file, or if `is_final` says that
 * nothing more will be committed. A failure leaves an older note or none, and so is ignored.
 */
void wal_note_end(Wal *wal, bool is_final);

#define WAL_FILE_FORMAT "%08u.wal"

/* The commits of a segment, which fill the first `size` bytes of the file with this number. */
typedef struct {
	uint64_t segment, size;
	unsigned file;
} WalExtent;

/*
 * Returns the extents that are needed and do not await a repair, in any order, and then one with
 * segment 0. The caller frees them.
 */
WalExtent *wal_list_extents(const Wal *wal);

/* Asks for a repair, which is a round from wal_round_begin_anew(). The file is then replaced. */
void wal_set_damaged(Wal *wal, uint64_t segment);

/* Returns whether a damaged segment is still needed, and there is room for that round. */
bool wal_repair_is_due(const Wal *wal);

/*
 * ---- a log that gets its rounds from elsewhere ----
 *
 * It has no files in reserve, and is never maintained. Its WalConfig.first_segment_bytes is 0.
 */

/* From now on, files that would leave less than this of the disk fail with G_FILE_ERROR_NOSPC. */
void wal_set_leave(Wal *wal, uint64_t n_bytes);

/* Before so many bytes are committed: lets the files grow with the log, up to `most` bytes each. */
void wal_expect(Wal *wal, uint64_t n_bytes, uint64_t most);

/* A round begins in a segment of its own, so that nothing older remains. It replaces an open one. */
void wal_round_begin_anew(Wal *wal);

/* After wal_round_end(): frees the files before the round, and removes those that are too many. */
bool wal_trim(Wal *wal, GError **error);

uint64_t wal_get_segment(const Wal *wal); /* the number of the one that is being written */

void wal_get_stats(const Wal *wal, WalStats *stats);
