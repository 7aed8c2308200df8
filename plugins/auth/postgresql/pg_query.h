/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_query.h - turns the names in an operator's query, such as $username, into bound parameters
 *
 * Strings, quoted identifiers, dollar quotes and comments stay as they are. Each occurrence gets its own
 * parameter, so that PostgreSQL can choose another type for each.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	PG_USERNAME,
	PG_CLIENTID,
	PG_PEERHOST,
	PG_MOUNTPOINT,
	PG_COMMON_NAME,
	PG_N_NAMES
} PgName;

typedef struct {
	char       *sql;                  /* with $1, $2 and so on */
	GByteArray *names;                /* the PgName of each parameter */
	bool        has_quoted_name;      /* such as '$username', which is probably a mistake */
	bool        compares_placeholder; /* of another broker, as in name = '%u' */
	GArray     *comments; /* of size_t: where each "--" comment begins in the operator's text */
} PgQuery;

/* Returns a static string that says what is wrong, or NULL. The query must be cleared in either case. */
const char *pg_query_parse(PgQuery *query, const char *text);
bool        pg_query_uses(const PgQuery *query, PgName name);
void        pg_query_clear(PgQuery *query);
