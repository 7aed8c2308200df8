/* SPDX-License-Identifier: Apache-2.0 */
/* status.h - shows the verdicts of "status" and "health" */
#pragma once

#include "tools/ctl/connection.h"
#include "tools/ctl/table.h"
#include "tools/ctl/warnings.h"

/*
 * Warns if the nodes of these lines "status" are more than one release apart, and adds the warnings that
 * they have for "health", such as settings that differ. It asks them one by one, so that it does not wait
 * again for a silent node. Sorts the lines.
 */
void status_add_warnings(Connection *connection, GPtrArray *lines, Warnings *warnings);

/* A row for each node, also for those that are down; then each reason once. Changes the lines. */
void status_add_tables(Table *table, const GPtrArray *lines);

/* The exit status for a line "health". */
int status_of_health(JsonObject *line);
