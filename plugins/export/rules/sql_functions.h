/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_functions.h - the SQL functions that a query may call
 *
 * SQLite cannot interrupt a function, and its arguments may come from a payload. So a function is
 * allowed only if it needs about linear time and little stack. Some are replaced to achieve that.
 */
#pragma once

#include "rules/sql_table.h"

/* Why trim(), ltrim() and rtrim() fail with two arguments. */
#define SQL_NO_TRIM \
	"trim(), ltrim() and rtrim() take only one argument here; use replace() or substr()"

/* Adds our own functions to the connection. Returns false if memory is short. */
bool sql_functions_add(sqlite3 *db, QueryNotes *notes);

bool sql_function_is_allowed(const char *name);
