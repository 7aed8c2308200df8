/* SPDX-License-Identifier: Apache-2.0 */
/* groups.h - adds up what the workers of all nodes tell of shared groups */
#pragma once

#include "tools/ctl/table.h"

/* `lines` are of the types group and group_member, and are changed. Adds a table of each type. */
void groups_add_tables(Table *table, GPtrArray *lines);
