/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commit.h - a thread that writes what the workers append, in one order for all
 *
 * Workers append units of bytes. The thread takes all that have been appended since it wrote last,
 * passes them to `write`, which returns when they are safe on disk, and then tells each worker how
 * many of its units are safe. So a slow disk makes larger commits, and no worker ever waits for it.
 *
 * Somebody else can have a copy, which gets the units before they are written. Then units are safe
 * when they are at both places. Positions in the copy are counted in bytes since the start.
 *
 * Threads: commit_start() and commit_stop() on control, the other functions on any worker.
 */
#pragma once

#include "base/buf.h"

#include <limits.h>

#define COMMIT_IDLE UINT_MAX

typedef struct {
	/*
	 * Writes the first units, and sets `n` to their number; runs on the thread of the commits.
	 * 0: there is no space now, so it is called again a second later. If it returns false,
	 * nothing can be made safe any more, and the process ends at once: clients must not get
	 * answers that may be wrong.
	 */
	bool (*write)(void *data, const VmqBytes *units, size_t *n);
	void *data;

	/*
	 * Called on the thread before the units are written; `end` is the position behind them. It
	 * must not keep them. NULL: there is no copy.
	 */
	void (*copy)(const VmqBytes *units, size_t n, uint64_t end);

	/*
	 * Called on the thread before `copy`, with lazy units, if one of them had
	 * HASTE_SPARING. It removes from them what others of them make needless, and may leave some
	 * empty. Positions count the bytes that were appended. NULL: no unit has HASTE_SPARING.
	 */
	void (*thin_out)(Buf *units, size_t n);

	/*
	 * How many bytes are sure to fit on the disk. If more wait with HASTE_SPARING, they are thinned
	 * out or written. Called on any thread, with a lock held. NULL: as for `thin_out`.
	 */
	uint64_t (*get_room)(void);

	/*
	 * Called on the thread after each commit, and again after the returned number of
	 * milliseconds. COMMIT_IDLE: not before the next commit. NULL: there is nothing to do.
	 */
	unsigned (*maintain)(void *data);

	/* Called on a worker: the first `n` units that it has appended are safe. */
	void (*on_safe)(uint64_t n);

	/*
	 * Called on the thread if it has to stop while there is no space: how many units of this worker
	 * somebody relies on. If one of them is not written, the process ends at once with a failure.
	 * NULL: only those that on_safe() was told of.
	 */
	uint64_t (*get_promised)(unsigned worker);

	/* The shortest time between two commits; 0: write at once. */
	unsigned interval_ms;
} CommitOps;

void commit_start(const CommitOps *ops); /* copies */
void commit_stop(void); /* writes all that was appended and finds space, and ends the thread */

/*
 * From now on a commit ends with a unit of this one byte, if all units before the last such unit
 * are safe. Positions do not count it.
 */
void commit_set_watermark(uint8_t byte);

/* Takes the memory of `unit`, and leaves it empty. */
void commit_append(Buf *unit);

/*
 * Each commit costs a sync and a whole block of the disk, so a unit that nobody waits for waits for
 * others. Units keep their order: none waits beyond a later one, or beyond commit_hurry(). Those
 * with less than HASTE_NORMAL are *lazy*.
 */
typedef enum {
	/*
	 * A later unit will probably make it needless. It waits a second for each block of lazy units
	 * in the last commit, and for what earlier ones have left of that time: from a second to a
	 * minute. The caller limits the memory that this takes.
	 */
	HASTE_SPARING,
	HASTE_SOON,   /* it waits a second at most */
	HASTE_NORMAL, /* 50 ms */
	HASTE_GROUP,  /* a moment, if others will probably join it: see group_commit.h */
	HASTE_NOW,    /* as commit_append() */
} Haste;

void commit_append_with(Buf *unit, Haste haste);
void commit_hurry(void);

/* For `maintain`: what `get_room` should return, so that HASTE_SPARING can wait for all its time. */
uint64_t commit_get_wanted_room(void);

/*
 * The disk gets all that was appended without waiting for `interval_ms`. Returns the position behind
 * it, for commit_is_on_disk(), which does not ask whether the copy has it.
 */
uint64_t commit_flush(void);
bool     commit_is_on_disk(uint64_t end);

/*
 * The copy has everything up to this position. COMMIT_NO_COPY, as at the start: nobody waits for it.
 * Control.
 */
#define COMMIT_NO_COPY UINT64_MAX
void commit_set_copied(uint64_t end);

/*
 * From now on the copy gets units at once, and workers are told of them when it has them. The disk
 * gets them as late as `interval_ms` says. Control.
 */
void commit_skip_disk(void);

/* Calls `maintain` soon, though nothing may have been appended. Any worker. */
void commit_wake(void);

/* The bytes of all workers that are safe or were thinned out, and the others that were appended. */
uint64_t commit_safe_bytes(void);
uint64_t commit_unsafe_bytes(void);

/*
 * The unsafe bytes that the disk and the copy take in a short time (delay_budget.h). 0: there is no such
 * bound, because nobody waits for the disk.
 */
uint64_t commit_get_budget(void);
