/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connection.h - asks the broker at its control socket, and reads the lines of the answer
 *
 * Fails: with a message that says what to do.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>

typedef struct Connection Connection;

Connection *connection_open(const char *path, GError **error);
void        connection_close(Connection *connection); /* accepts NULL */

/* From now on, asking and reading fail if the broker is silent for so long. */
void connection_set_timeout(Connection *connection, unsigned timeout_s);

/* Sends a request, after the whole answer to the one before. */
bool connection_ask(Connection *connection, JsonObject *request, GError **error);

/*
 * Returns the next line of the answer, and its text if `text` is not NULL. NULL without an error: there are
 * no more.
 */
JsonObject *connection_read(Connection *connection, const char **text, GError **error);
