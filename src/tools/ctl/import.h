/* SPDX-License-Identifier: Apache-2.0 */
/*
 * import.h - the command "user import", which this program runs itself, as it has the file
 *
 * It sends the users to the internal command user-load of the plugin auth, twice: the broker checks
 * all of them before it gets the first one to keep.
 */
#pragma once

#include "tools/ctl/connection.h"

typedef struct {
	Connection *connection;
	const char *node; /* NULL: that of the connection */
	bool        is_json;
} ImportOptions;

#define IMPORT_HELP "makes users from a CSV or JSON file for EMQX, or from a list of names"

/* `words` are those behind the command. Prints its errors, and returns the exit status. */
int import_run(const ImportOptions *options, char **words);
