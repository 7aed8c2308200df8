/* SPDX-License-Identifier: Apache-2.0 */
/*
 * senders.h - the `threads` senders (sender.h) of one export, which the engine uses like one
 *
 * All items with the same key go to the same sender. In a report, `target`, `is_blocked`,
 * `oldest_ms` and `has_stopped` describe the senders together.
 *
 * Threads: the control thread.
 */
#pragma once

#include "sender.h"

typedef struct Senders Senders;

/* Which senders have their running batches cancelled. The others finish them. */
typedef enum { INTERRUPT_NONE, INTERRUPT_UNLESS_WORKING, INTERRUPT_ALL } Interruption;

/*
 * Starts the threads. `is_halted` says that the export's previous senders have exceeded
 * `max_refusals`. Refused messages then become dead letters only after the target has accepted a
 * message again. The callback may end the senders.
 */
Senders *senders_new(Settings *settings, bool is_halted, SenderReport on_report, void *data);

/* Returns whether both settings give each item to the same sender, as senders_reload() requires. */
bool senders_divide_alike(const Settings *a, const Settings *b);

/* These work like the functions of sender.h. senders_end() also frees `senders`. */
void senders_add(Senders *senders, GPtrArray *items);
void senders_reload(Senders *senders, Settings *settings, Interruption interruption);
void senders_stop(Senders *senders, Interruption interruption);
void senders_end(Senders *senders, GPtrArray *ending);
