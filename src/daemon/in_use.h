/* SPDX-License-Identifier: Apache-2.0 */
/*
 * in_use.h - the configuration in use, for the processes that this one starts from its own program
 *
 * The files may have changed since they were read, and need not even be valid. So a broker with the
 * plugin cluster remembers its tree of options, and the files that were loaded with it: keys,
 * certificates, users. vmq_conf_export() passes both on, as a GVariant in a file in memory.
 *
 * Threads: control.
 */
#pragma once

#include "conf/node.h"

/* Begins a start or a reload. As conf_load_all(), but a start uses what was passed on, if anything. */
VmqConf *in_use_begin(const char *path, GError **error);

/* Until its end: the table that it has given to text_use_files(), or NULL. */
GHashTable *in_use_get_pending_files(void);

/* Ends it. `conf` is that tree, now checked and applied; NULL: it was refused. The first one must stay. */
void in_use_end(const VmqConf *conf);

/*
 * Returns whether the last reload has failed. A process that inherits the configuration inherits
 * this answer, too.
 */
bool in_use_is_outdated(void);

/*
 * A note is a text about the configuration in use, which is inherited in the same way. A reload
 * that succeeds removes all notes. NULL stands for no note.
 */
void        in_use_set_note(const char *name, const char *text);
const char *in_use_get_note(const char *name);
