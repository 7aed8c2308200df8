/* SPDX-License-Identifier: Apache-2.0 */
/* sql_table.h - the virtual table `message`, whose only row is the message that a query reads */
#pragma once

#include "common/item.h"

#include <sqlite3.h>

/* SQLite's JSON functions mark their results with this subtype. */
#define SQL_JSON_SUBTYPE 'J'

typedef struct MessageTable MessageTable;

/* What the table and our functions have noticed while a query ran on one message. */
typedef struct {
	bool        has_read_content; /* The query has read `payload`, `data` or `properties`. */
	bool        has_read_data;    /* It has read `data`. */
	bool        lacks_json;       /* It has read `data`, which was NULL. */
	unsigned    n_bad_values;     /* The values that `data` has lost (payload.h). */
	bool        has_null_number, has_bad_number; /* number() got NULL; another non-number. */
	const char *decoding_fault; /* Why a function of sql_binary.h has returned NULL. */
} QueryNotes;

/* Adds the table to the connection, which then owns it. Returns NULL if memory is short. */
MessageTable *sql_table_add(sqlite3 *db, PayloadDialect dialect, QueryNotes *notes);

/* Sets the row. NULL frees what was computed for the last one. */
void sql_table_set(MessageTable *table, const Item *item);
