/* SPDX-License-Identifier: Apache-2.0 */
/* exports.h - shows the answers of "exports" and "export try" */
#pragma once

#include "tools/ctl/connection.h"
#include "tools/ctl/table.h"

/*
 * Merges the lines of all nodes into one row for each export, which changes them. With `is_record`,
 * each export is printed with one member per row.
 */
void exports_add_tables(Table *table, GPtrArray *lines, bool is_record, GString *notes);

/*
 * In JSON, the result of "export try" is that of the query alone. This replaces it with what
 * would become of the message, for which it asks the broker whether the export's target works.
 */
void exports_add_trial(Table *table, Connection *connection, JsonObject *request, GPtrArray *lines);
