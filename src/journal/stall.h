/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stall.h - a journal that cannot be written at all, for lack of space
 *
 * A journal that is only full has a reserve, so its units still become safe. It stalls if that is used
 * up, or if the file system needs space even to overwrite a block. That may last for days, so nobody
 * may wait for it: an answer leaves if what it promises is safe, and is otherwise a refusal. Units
 * stay in memory, and are written when there is space.
 *
 * Threads: any worker, unless a function says otherwise.
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	STALL_NONE,
	STALL_NO_SPACE,
	STALL_DRAFT, /* during the round of a start: until that has ended, not even what is written counts */
} Stall;

/* As this worker knows it. When it changes, each JournalWait is woken before anything else happens. */
extern _Thread_local Stall stall_here_;

static inline bool
journal_is_stalled(void)
{
	return G_UNLIKELY(stall_here_ != STALL_NONE);
}

/* The bytes of the units that have piled up since the stall began; 0 if there is none. */
uint64_t journal_stalled_bytes(void);

/* Somebody is told that this unit is safe, which with an interval between commits it may not be yet. */
void journal_note_promise(uint64_t unit);

/* ---- for journal.c ---- */

void  stall_set(Stall stall); /* on the thread of the commits */
Stall stall_get(void);        /* any thread */
void  stall_stop_worker(void);
void  stall_reset(void); /* control, when that thread has ended */

/* After stall_stop_worker(): the last unit of this worker that was promised. Any thread. */
uint64_t stall_get_promised(unsigned worker);
