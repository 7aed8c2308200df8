/* SPDX-License-Identifier: Apache-2.0 */
/*
 * registry.h - the broker's side of <vibemq/registry.h>
 *
 * Threads: control. Other workers only find entries, under the lock of their own worker.
 */
#pragma once

#include "journal/image.h"

#include <vibemq/registry.h>

/* Before the workers start, and after they have ended. */
void registry_start(unsigned n_workers);
void registry_stop(void);

/* Takes the entries that the journal has. */
void registry_restore(const Image *image);

/* Everything is restored. Earlier changes are refused, because the journal would not get them. */
void registry_open(void);
bool registry_is_open(void); /* until the broker stops */

/* Entries and tombstones. */
unsigned registry_count(void);

/* How many changes this node has made since its start. */
uint64_t registry_count_changes(void);

/* For a round: writes the entry into the journal. */
void registry_write(const VmqEntry *entry);

/* The live nodes that cannot be sent entries now, to be freed; NULL: there are none. */
char *registry_name_unreached(void);
