/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.h - the commands with which vibemqctl loads a backup into a node
 *
 * restore-look		Answers what the node can take, and a stamp that is later than all it knows.
 * restore-write	Loads a *batch*: whole entries of journal/backup.h, as `data` in base64. A
 *			batch that is too large for a request comes in pieces, with its `size`, a
 *			random `batch` name and the `offset` of each. Answers a line "skipped" for
 *			each part of a session that is left out.
 * restore-sync		Answers when all that was loaded is safe in the journal.
 *
 * Threads: control, and the commands on each worker.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand restore_commands[];

/* Drops a batch of which pieces are missing. */
void restore_stop(void);
