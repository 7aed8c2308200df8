/* SPDX-License-Identifier: Apache-2.0 */
/* wal_priv.h - what wal.c and recovery.c share */
#pragma once

#include "commit.h"
#include "end_note.h"
#include "wal.h"

/* A file has the same size for ever. Its segments have ascending numbers. */
typedef struct {
	unsigned id; /* the number in its name */
	uint64_t size;
	uint64_t segment;    /* the last one that was written to it; 0: none */
	uint64_t first_unit; /* of that segment */
	uint64_t n_filled;   /* bytes that were written since the file was created */
	bool     is_copied;  /* Disk.is_copied_on_write: it is replaced when it is free */
	bool     is_damaged; /* wal_set_damaged(): the same */
	uint64_t end;        /* of the last commit of that segment */
} WalFile;

struct Wal {
	Disk     *disk;
	WalConfig most;   /* as it was given */
	WalConfig config; /* the sizes that apply now: see growth.c */
	uint64_t  disk_free; /* as it was at the last wal_grow() */
	GArray   *files; /* of WalFile */
	bool      has_failed;
	bool      lacks_blocks;   /* wal_lacks_blocks() */
	bool      has_unreadable; /* the disk could not read some blocks */
	bool      has_new_names;  /* files were added since the last wal_sync_names() */

	uint64_t wanted_spare; /* bytes of files, for wal_want_room() */
	bool     wants_fast_syncs;

	DiskFile *current;      /* of the segment that is being written; NULL: none yet */
	uint64_t  current_size; /* of the file */
	WalPlace  next;         /* in that segment */
	WalPlace  unwritten_after; /* the next previous_end after a failed or lost commit; else 0 */
	uint64_t  next_unit;
	uint64_t  n_commits;

	/* Segments before `oldest` are not needed. Their files may be overwritten when a commit that
	 * says so is safe: those before `safe_oldest`. */
	uint64_t oldest, safe_oldest;

	/* The last commit before the start, until it has been written again: see recovery_repeat(). */
	uint8_t   *repeated; /* its blocks; NULL: that is done */
	CommitHead repeated_head;
	uint64_t   repeated_segment; /* not 0: the copy is also to become the first commit there */
	bool       has_copy;         /* only that is left to do */

	uint64_t draft; /* the segment in which the present draft begins; 0: there is none */

	WalPlace safe_end;        /* of the last commit since the start that is not in a draft */
	uint64_t noted_segment;   /* of the last wal_note_end() */
	uint64_t damaged_segment; /* the highest one of wal_set_damaged() */

	bool     is_in_round;
	uint64_t round_segment; /* where the round began */
	uint64_t round_bytes;   /* how much the last one has copied */
	uint64_t copied_bytes;  /* the same of the present one */

	/* The room that units would take if they were written again. All that matters is in them. */
	uint64_t new_room;     /* those since the last round began */
	uint64_t old_room;     /* during a round: those before it; else 0 */
	uint64_t copied_room;  /* of these, the round has written again */
	uint64_t commit_room;  /* those of the last commit, */
	uint64_t commit_bytes; /* and their size */
};

/* These units are in the log now. */
void wal_count_units(Wal *wal, const VmqBytes *units, size_t n_units);

/* Takes over `problem`, and passes it on unless it is a lack of space. Returns whether it is. */
bool wal_is_only_full(GError *problem, GError **error);

WalFile *wal_find_file(const Wal *wal, uint64_t segment); /* NULL: it is missing */

char *wal_file_get_name(const WalFile *file);
bool  wal_is_free(const Wal *wal, const WalFile *file); /* it may be overwritten */

/*
 * Creates a file of this size. If the disk is full, the error is G_FILE_ERROR_NOSPC. A power cut can
 * remove the file until wal_sync_names(), so that call comes before the first commit into it.
 */
bool wal_add_file(Wal *wal, uint64_t size, GError **error);
bool wal_sync_names(Wal *wal, GError **error);

/* As wal_add_file(), but a full disk is no error. */
bool wal_try_to_add_file(Wal *wal, uint64_t size, bool *is_added, GError **error);

/* What a round would write at most. */
uint64_t wal_get_live(const Wal *wal);

/* Chooses the sizes for the files that were found, and later for a log that has grown. */
void wal_choose_sizes(Wal *wal);
bool wal_grow(Wal *wal, GError **error);

/*
 * Adds files until another round certainly fits. That is no error if the disk is too full:
 * wal_get_space() tells.
 */
bool wal_reserve(Wal *wal, GError **error);

/* The same for what a start writes behind the last commit, or says that it has to write a draft. */
bool wal_reserve_for_start(Wal *wal, const WalEvents *events, void *data, bool *needs_draft,
                           GError **error);

/* False: the disk is full and copies on write, so a draft would keep the clients waiting. */
bool wal_can_overwrite(Wal *wal);

/* For a draft: segments become as small as it takes to use the free files best. */
void wal_adapt_to_files(Wal *wal);

/* Returns a free file that will not be needed before the next round has ended, or NULL. */
WalFile *wal_find_surplus(Wal *wal);

/*
 * Finds room for a commit, in another file if necessary. If the disk is full, the error is
 * G_FILE_ERROR_NOSPC, and nothing has changed.
 */
bool wal_make_room(Wal *wal, const CommitHead *head, GError **error);

/*
 * Writes a commit at the next place, where there must be room, and syncs it. Sets the start of
 * `head`, and what the log knows best: the oldest segment and the size of the last round.
 */
bool wal_append(Wal *wal, uint8_t *blocks, CommitHead *head, GError **error);

typedef struct {
	WalFile    file;
	CommitHead head; /* its size is 0 if there is no commit */
	EndNote    lost; /* how far the log should have reached; all 0 if it does */
} LastCommit;

/* Reads all files, reports what they contain, and changes nothing. */
bool recovery_read(Wal *wal, const WalEvents *events, void *data, LastCommit *last, GError **error);

/* The same; then wal_append() writes behind it. */
bool recovery_run(Wal *wal, const WalEvents *events, void *data, GError **error);

/* Before any other commit: writes what a full disk has kept recovery_run() from writing, if anything. */
bool recovery_repeat(Wal *wal, GError **error);
