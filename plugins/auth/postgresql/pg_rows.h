/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_rows.h - what the rows of login_query and rights_query say
 *
 * Threads: any, one at a time for each PgRows.
 */
#pragma once

#include "rights/login_rights.h"

typedef enum {
	PG_PASSWORD_HASH,
	PG_SALT,
	PG_IS_SUPERUSER,
	PG_OWNER, /* username */
	PG_PERMISSION,
	PG_ACTION,
	PG_TOPIC,
	PG_QOS,
	PG_RETAIN,
	PG_PUBLISH_ACL,
	PG_SUBSCRIBE_ACL,
	PG_N_COLUMNS
} PgColumn;

extern const char *const pg_column_names[PG_N_COLUMNS];

/* The known columns of a result. */
typedef struct {
	unsigned n_named[PG_N_COLUMNS]; /* how many columns have each name; 0: it is missing */
	GPtrArray *
		cells; /* PG_N_COLUMNS texts for each row; NULL for NULL and for a missing column */
} PgRows;

static inline unsigned
pg_rows_count(const PgRows *rows)
{
	return rows->cells->len / PG_N_COLUMNS;
}

/* How the column password_hash was made. The strings are static. */
typedef struct {
	const char *hash, *salt_position; /* the options */
	unsigned    iterations;           /* 0 unless `hash` begins with PG_PBKDF2 */
	bool        has_text_salt;        /* salt_encoding */
} PgHashing;

#define PG_PBKDF2 "pbkdf2-"

/* Returns why the columns do not suit the query, as a static string, or NULL. Call it before the others. */
const char *pg_rows_check_columns(const PgRows *rows, bool is_login);

/* Returns a new hash for hash_verify(), or NULL if the first row has no usable one. */
char *pg_rows_read_hash(const PgRows *rows, const PgHashing *hashing);

bool pg_rows_is_superuser(const PgRows *rows); /* of the first row */

/* Whether the first row has exactly this name in the column username, or there is no such column. */
bool pg_rows_is_of_user(const PgRows *rows, const char *username);

/* False: a row is invalid. The caller frees *rights in either case; they are NULL if there are no rules. */
bool pg_rows_read_rights(const PgRows *rows, LoginRights **rights);

/* Names the first invalid row of rights and its fault, for the log; NULL: there is none. Free it. */
char *pg_rows_explain_invalid(const PgRows *rows);
