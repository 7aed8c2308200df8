/* SPDX-License-Identifier: Apache-2.0 */
/*
 * damage.h - remembers the reports of <internal/damage.h>, and has the command "confirm-damage"
 *
 * The reports are kept in the key file "damage" beside the journal, oldest first. Each is a group
 * that is named after the SHA-256 of its key, with "reason", "time_ms" (since 1970) and "confirmed".
 * Confirmed and expired reports stay there, so that their damage raises no second alarm.
 *
 * vmq_damage_note_journal() adds groups that are confirmed from the beginning. "harmless" has a key
 * for each harmless journal, and any other group means that data may have been lost.
 *
 * Threads: the control thread.
 */
#pragma once

#include <internal/damage.h>

void damage_start(void);
void damage_open(const char *folder); /* Without this call the reports are only in memory. */
void damage_close(void);              /* Blocks until the file is written. */
void damage_stop(void);

/* Writes the file if it is out of date, as after a full disk or when the clock was set. */
void damage_save(void);

bool damage_is_harmless(const char *journal); /* its identity in 16 hexadecimal digits */
bool damage_knows_loss(void);                 /* Confirmed and expired reports count, too. */

typedef void (*DamageFunc)(void *data, const char *cause, const char *reason, const char *remedy);

/* Calls func() with the latest reports that are neither confirmed nor expired, and counts them. */
unsigned damage_foreach(DamageFunc func, void *data);
