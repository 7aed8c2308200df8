/* SPDX-License-Identifier: Apache-2.0 */
/* status.h - shows the verdicts of "status" and "health" */
#pragma once

#include "tools/ctl/connection.h"
#include "tools/ctl/table.h"
#include "tools/ctl/warnings.h"

/*
 * Warns if the nodes of these lines "status" are more than one release apart, and of each limit that differs
 * between them. It asks them one by one, so that it does not wait again for a silent node. An older node tells no limits.
 * It also adds the warnings that these nodes have for "health".
 */
void status_compare_nodes(Connection *connection, const GPtrArray *lines, Warnings *warnings);

/* A row for each node, also for those that are down; then each reason once. Changes the lines. */
void status_add_tables(Table *table, const GPtrArray *lines);

/* The exit status for a line "health". */
int status_of_health(JsonObject *line);
