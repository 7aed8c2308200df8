/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair.h - decides what follows when the journal, a replica or a segment is found damaged
 *
 *	the journal, at the start	the verdict names it, unless a cluster has replaced the journal
 *	the journal, by the scrub	a round writes it again from memory
 *	a replica, by the scrub		the cluster is told, and fetches a new one
 *	a segment, by its scrub		the verdict names it, unless a cluster looks after the segments
 *
 * Threads: the control thread, except for repair_update().
 */
#pragma once

#include "scrub.h"

#include <vibemq/plugin.h>

typedef struct Repair Repair;

/* `folder` is that of the journal, and must stay valid. `damages` counts what the scrub finds. */
Repair *repair_new(VmqHost *host, const char *folder, VmqCounter damages);
void    repair_free(Repair *repair);

/* Remembers damage that was found while the journal was read. */
void repair_note_damage(Repair *repair, const WalDamage *damage);

/* The broker has restored its data. `has_lost` says whether that damage has cost some of it. */
void repair_start(Repair *repair, bool has_lost);

/* Exchanges news with the journal's log, on its thread. Call it as scrub_log_update() demands. */
void repair_update(Repair *repair, Wal *wal);

/* Returns a running scrubber for VaultSetup. */
Scrubber *repair_scrub_replicas(Repair *repair);
