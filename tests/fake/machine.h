/* SPDX-License-Identifier: Apache-2.0 */
/*
 * machine.h - the broker without its main program, on a machine whose power can fail
 *
 * The journal is in memory. What it has, and nothing else, is there when the machine starts again.
 * A test decides when which part of it is safe, with fake/commits.h. Clients are sockets.
 *
 * Threads: the test is worker 0.
 */
#pragma once

#include "core/common/limits.h"

#include <vibemq/journal.h>

/* The units that are safe, as GBytes. The test frees them when it begins with another machine. */
extern GPtrArray *machine_disk;

/* Another journal instead, which a test can set. */
typedef struct {
	VmqJournalOps ops;
	void         *store;
	void (*replay)(void *store);
} MachineJournal;

extern const MachineJournal *machine_journal; /* NULL: machine_disk */

bool machine_start(unsigned n_workers, const Limits *limits);

/* The power fails. Clients have to close their sockets before. */
void machine_cut(void);

/* Returns the client's end of a new connection. */
int machine_connect(void);

/* Runs a turn of each worker, and then lets them process what they have sent to each other. */
void machine_turn(void);

/* Cleans the journal: everything that is needed is written again in the following turns. */
void machine_begin_round(void);
bool machine_is_in_round(void);
