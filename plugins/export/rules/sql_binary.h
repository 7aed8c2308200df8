/* SPDX-License-Identifier: Apache-2.0 */
/* sql_binary.h - the SQL functions for binary payloads; their user data is a QueryNotes */
#pragma once

#include <sqlite3.h>

void sql_unhex(sqlite3_context *context, int argc, sqlite3_value **argv);
void sql_unbase64(sqlite3_context *context, int argc, sqlite3_value **argv);
void sql_unpack(sqlite3_context *context, int argc, sqlite3_value **argv);
