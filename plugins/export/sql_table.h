/* SPDX-License-Identifier: Apache-2.0 */
/* sql_table.h - the virtual table `message`, whose only row is the message that a query reads */
#pragma once

#include "item.h"

#include <sqlite3.h>

/* SQLite's JSON functions mark their results with this subtype. */
#define SQL_JSON_SUBTYPE 'J'

typedef struct MessageTable MessageTable;

/* Adds the table to the connection, which then owns it. Returns NULL if memory is short. */
MessageTable *sql_table_add(sqlite3 *db);

/* Sets the row. NULL frees what was computed for the last one. */
void sql_table_set(MessageTable *table, const Item *item);
