/* SPDX-License-Identifier: Apache-2.0 */
/* status.h - shows the verdicts of "status" and "health" */
#pragma once

#include "tools/ctl/table.h"

/* A row for each node, also for those that are down; then each reason once. Changes the lines. */
void status_add_tables(Table *table, const GPtrArray *lines);

/* The exit status for a line "health". */
int status_of_health(JsonObject *line);
