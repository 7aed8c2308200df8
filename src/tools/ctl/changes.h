/* SPDX-License-Identifier: Apache-2.0 */
/* changes.h - says what a command has changed, and how to undo it */
#pragma once

#include "tools/ctl/connection.h"

typedef struct Change Change;

/*
 * Call it before the request is sent, as it may ask what is about to be replaced. The request must live
 * until change_describe(). Returns NULL if there is nothing to say about this command.
 */
Change *change_new(Connection *connection, JsonObject *request);
void    change_free(Change *change);

/* Takes note of a line of the answer. */
void change_see(Change *change, JsonObject *line);

/*
 * Appends the text to `notes`, unless no line has reported the change. For a ban, it also prints a table
 * of the disconnected clients. `socket` is the value of --socket, or NULL.
 */
void change_describe(const Change *change, const char *socket, GString *notes);
