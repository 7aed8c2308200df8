/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client_id.h - the error for a bridge without client_id
 *
 * No default is safe: two sites with one identifier share a session, and each loses half of its messages. The error
 * names the former default, whose session waits at the other broker. That may depend on a note in the journal.
 *
 * Threads: control.
 */
#pragma once

#include "retained/notes.h"

/* Returns the error, to be freed; or NULL. `notes` is NULL if the journal is not read. */
char *client_id_check(const RemoteSettings *settings, const Notes *notes);
