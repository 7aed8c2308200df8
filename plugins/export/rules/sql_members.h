/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_members.h - looks up the JSON members that a query names, to explain a skipped message
 *
 * Each member has its own statement, so that its path means just what it means in the query.
 */
#pragma once

#include "rules/sql_text.h"

#include <sqlite3.h>

/* Whether the query tests a member for NULL, and so expects messages without it. */
typedef enum { SQL_UNTESTED, SQL_IS_NULL, SQL_IS_NOT_NULL } SqlNullTest;

typedef struct {
	char         *name; /* As the query writes it, such as data->'deg'. */
	sqlite3_stmt *statement;
	SqlNullTest   test;
} SqlMember;

/* Returns an array of SqlMember. Paths that the query computes are left out. */
GArray *sql_members_find(sqlite3 *db, const SqlText *text);

/*
 * Sets *json to a copy of the member's value in the present message, or to NULL if it is missing.
 * Returns false if there was not enough time or memory to find out.
 */
bool sql_member_read(const SqlMember *member, char **json);
