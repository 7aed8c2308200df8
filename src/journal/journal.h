/* SPDX-License-Identifier: Apache-2.0 */
/*
 * journal.h - writes records, and tells when they are safe
 *
 * What a worker writes in a turn is one unit. It is handed over to the thread of run/commit.h
 * before the turn has any consequence elsewhere: before its messages go to other workers, and its
 * bytes to clients. So the journal is in the order of cause and effect.
 *
 * Each worker counts its own units. An answer that must not be lost remembers journal_unit(), and
 * leaves when journal_is_safe() says so.
 *
 * Without a plugin that keeps the journal, journal_is_open() returns false. Then nothing may be
 * written, and everything counts as safe.
 *
 * Threads: any worker, unless a function says otherwise.
 */
#pragma once

#include "journal/haste.h"
#include "journal/image.h"
#include "journal/stall.h"
#include "journal/waits.h"
#include "run/commit.h"

#include <vibemq/journal.h>

extern _Thread_local bool journal_open_; /* it does not change within a turn */

static inline bool
journal_is_open(void)
{
	return G_UNLIKELY(journal_open_);
}

/* `time_ms` of MESSAGE, SESSION and SEGMENT is a steady time: see steady.h. */
void journal_write(const Record *record);
void journal_write_step(const StepRecord *step);

/*
 * For another node: until the next call, what this worker writes is appended to `unit`, and not to the
 * journal, which need not be open. NULL ends that.
 */
void journal_copy_to(Buf *unit);
bool journal_is_copying(void);

/* The number of the unit that this worker is writing; 0 if there is no journal. */
uint64_t journal_unit(void);
bool     journal_is_safe(uint64_t unit); /* if not, the unit gets HASTE_NOW */

/* The same for an answer that may wait for a group commit, so the unit gets only HASTE_GROUP. */
bool journal_is_safe_in_group(uint64_t unit);

/* Whether this worker has written something in this turn. */
bool journal_is_writing(void);

/* How many bytes this worker has written, to find out whether something was written in between. */
uint64_t journal_bytes(void);

/* Whether the broker refuses what needs room in the journal. */
bool journal_is_full(void);

/* Whether a message fits behind all that waits for the disk. One that cannot wait may use a reserve. */
bool journal_has_room(uint64_t n_bytes, bool can_wait);

/*
 * Some data is kept only while the journal has room to spare. Its owner counts how much room that takes.
 * While there is less, the journal is *crowded*, and each journal_has_room() calls `give_way`, which must
 * not drop anything before it returns. A stalled journal is not crowded, as a drop would free nothing.
 */
void journal_want_spare(int64_t change, void (*give_way)(void));
bool journal_is_crowded(uint64_t more_spare);

/* A message was refused. For this worker the journal is full until its turn ends, so that it says why. */
void journal_note_refusal(void);

/* A retained message or a will has to wait for room. */
void journal_count_deferred(void);

/*
 * The journal grows until everything in it that is still needed has been written again, in a round.
 * When one is due, the function that was set is called on control, and journal_end_round() when all
 * is done. Rounds are numbered from 1 on. Set the function when everything has been restored: an
 * earlier round would lose the rest.
 */
void     journal_set_round(void (*begin)(void));
void     journal_end_round(void);

/*
 * Any worker: a round has written one whole thing, since journal_bytes() was `before`. The unit may end
 * here.
 */
void journal_count_copied(uint64_t before);

uint32_t journal_round(void); /* the last one that has begun; 0: none */
bool     journal_is_resumed(void); /* that one had begun before the broker was started */

/*
 * When the plugins have been started. Calls go_on(), perhaps later: if another node may have
 * a copy that is better than the journal, that is fetched first. Control.
 */
void journal_prepare(void (*go_on)(void));

/*
 * When everything has been restored. Calls go_on() at once, or, if the journal is on a full disk, when a
 * round has ended or stalled, which `begin` begins. Clients may connect after that. Control.
 */
void journal_settle(void (*begin)(void), void (*go_on)(void));

/*
 * Whether sessions will be there when the broker is started again. If it stops without that, they end
 * as they do without a journal. Any worker.
 */
bool journal_outlives_broker(void);

/*
 * After that: what the journal says, or NULL if there is none or it is
 * empty. The caller frees it. Control.
 */
Image *journal_take_image(void);

/* Whether acknowledgements do not wait for the disk. Control, before journal_prepare(). */
bool journal_syncs_late(void);

/* If the wall clock was set, writes that down for the ages of messages after a restart. Control. */
void journal_follow_clock(void);

/*
 * When the broker stops. After journal_stop(), each worker ends its turn and then writes nothing
 * more; then journal_close() waits until everything is safe. Control.
 */
void journal_stop(void);
void journal_close(void);
