/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commit.h - the format of the write-ahead log, version 1
 *
 * The log is a sequence of segments, each in a file of its own. A segment is a sequence of commits.
 * A commit contains units, and is valid as a whole or not at all: one checksum covers all of it.
 *
 * A commit fills whole blocks of 4 KiB. Each block begins with a byte that tells whether a commit
 * begins there: 'V' if it does, '+' if the commit before goes on. So bytes that came from clients
 * are never taken for a commit. Numbers are little-endian:
 *
 *	 0  "VMQ1", where 1 is the version
 *	 4  CRC-32C of all other bytes up to the end of the units
 *	 8  size up to the end of the units
 *	16  segment and offset in its file, where this commit begins
 *	32  segment and offset where the commit before it ended
 *	48  the oldest segment that is still needed
 *	56  bytes that the last cleaning round wrote; in a draft: the segment in which it begins
 *	64  number of the first unit
 *	72  units, each after its length in 4 bytes; then the rest of the last block, which is not used
 *
 * A unit that is too large for a file is divided into parts, each in a commit of its own. They have the
 * same number, and the highest bits of their lengths are a CommitPart.
 *
 * The commits of a draft begin with "VMQD". They count only if the last commit of the log is another
 * one: see space.c.
 *
 * Later versions keep the first 16 bytes, so that this one can tell them from damage.
 *
 * Below, the `size` of a commit is the one at 8. In the file it is rounded up to whole blocks.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#define COMMIT_BLOCK_BYTES 4096

/* A place in the log. Offsets count the bytes of the file. */
typedef struct {
	uint64_t segment; /* segments are numbered from 1 */
	uint64_t offset;
} WalPlace;

typedef struct {
	uint64_t size;
	WalPlace start;
	WalPlace previous_end;
	uint64_t oldest;
	uint64_t round_bytes;
	uint64_t first_unit;
	uint64_t draft; /* the segment in which the draft begins; 0: it is not part of one */
} CommitHead;

typedef enum {
	COMMIT_NONE,  /* no commit begins here */
	COMMIT_KNOWN, /* it has the version of this program */
	COMMIT_NEWER, /* it has another one */
} CommitKind;

typedef enum {
	COMMIT_WHOLE = 0,
	COMMIT_MORE = 1u << 31, /* the next part follows */
	COMMIT_NEXT = 1u << 30, /* this is not the first part */
} CommitPart;

/* Returns `a` < `b`. */
bool wal_place_is_before(WalPlace a, WalPlace b);

/* Returns the size that a commit of these units has. */
uint64_t commit_get_size(const VmqBytes *units, size_t n_units);

/* Returns how large a single unit in a commit of `room` bytes can be, which are whole blocks. */
uint64_t commit_get_room(uint64_t room);

/* Returns how many of the first units fit into a commit of `room` bytes, which are whole blocks. */
size_t commit_fit(const VmqBytes *units, size_t n_units, uint64_t room);

/* Rounds up to whole blocks. */
static inline uint64_t
commit_round_up(uint64_t size)
{
	return (size + COMMIT_BLOCK_BYTES - 1) / COMMIT_BLOCK_BYTES * COMMIT_BLOCK_BYTES;
}

/*
 * Returns the blocks of a commit, to be freed with g_free(). The commit becomes valid with
 * commit_seal(), which writes the head and the checksum. `part` is that of each unit.
 */
uint8_t *commit_pack(const VmqBytes *units, size_t n_units, CommitPart part);
void     commit_seal(uint8_t *blocks, const CommitHead *head);

/* Reads the head from the first block of a commit. The checksum is not checked. */
CommitKind commit_read_head(const uint8_t *block, CommitHead *head);

/* Whether the checksum is right. */
bool commit_check(const uint8_t *blocks, uint64_t size);

/* The state of commit_scan(), which is all zeros at the start of a segment. */
typedef struct {
	uint64_t n_left; /* The bytes that the present commit has yet to get. */
	uint32_t crc, wanted_crc;
} CommitScan;

/*
 * Checks the next whole blocks of a segment, which begin at `place`, so that a large commit need not
 * be in memory at once. Returns false unless they continue a gapless series of valid commits.
 */
bool commit_scan(CommitScan *scan, WalPlace place, const uint8_t *blocks, size_t size);

/* Joins the parts of the units in `blocks`, which is no commit any more then. */
VmqBytes commit_unpack(uint8_t *blocks, uint64_t size);

/* Takes the next unit from what commit_unpack() returned. False: there is none. */
bool commit_next_unit(VmqBytes *units, VmqBytes *unit, CommitPart *part);
