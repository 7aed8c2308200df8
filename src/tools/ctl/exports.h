/* SPDX-License-Identifier: Apache-2.0 */
/* exports.h - on a terminal, merges the lines of all nodes into one row for each export */
#pragma once

#include "tools/ctl/table.h"

/* Changes the lines. With `is_record`, each export is printed with one member per row. */
void exports_add_tables(Table *table, GPtrArray *lines, bool is_record, GString *notes);
