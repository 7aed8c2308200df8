/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.h - the commands with which vibemqctl loads a backup into a node
 *
 * "restore-look" reports whether the node has listeners and a journal, and its limits for retained
 * messages and settings. It also returns a timestamp that is later than any the node has seen, and the
 * newest `format` of backups that it reads.
 *
 * "restore-write" loads a *batch* of whole backup entries (journal/backup.h), which the argument
 * `data` holds in base64. A batch that is too large for one request is sent in pieces. Each piece
 * has the total `size`, a random name for the `batch`, and its own `offset`. The answer has a line
 * "skipped" for each part of a session that was not loaded, and a line "kept" for each user, role or
 * ban that `merge` has left as it is.
 *
 * The node caches the shared messages that it gets. If a batch refers to one that it does not have,
 * nothing is loaded, and the answer is the line "missing". The batch is then sent again, behind its
 * shared entries.
 *
 * "restore-sync" answers when the journal has safely stored all that was loaded.
 *
 * Threads: the control thread, and the commands on each worker.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand restore_commands[];

/* Frees the pieces of a batch that has not arrived completely, and the shared messages. */
void restore_stop(void);
