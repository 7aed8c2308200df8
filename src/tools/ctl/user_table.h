/* SPDX-License-Identifier: Apache-2.0 */
/*
 * user_table.h - reads the rows of a file of users for EMQX: CSV, an array of JSON objects, or
 * the JSON that "emqx ctl data export" writes in version 4
 *
 * CSV is read as spreadsheets save it. The first line with a column user_id is the header, and tells the
 * separator. Lines above it and empty rows are skipped. Without user_id, username or login is the name.
 *
 * Fails: with a text for each fault, which begins with its place and quotes no password or hash.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>
#include <vibemq/text.h>

typedef enum {
	COLUMN_USER,
	COLUMN_HASH,
	COLUMN_SALT,
	COLUMN_PASSWORD,
	COLUMN_SUPERUSER,
	COLUMN_NAMESPACE,
	N_COLUMNS,
} UserColumn;

typedef struct {
	unsigned place;            /* the number of its line, or of its entry in JSON */
	char    *cells[N_COLUMNS]; /* UTF-8; NULL: missing or empty */
	bool     has_user_id;      /* its name has this header, as in files for EMQX 5 */
} UserRow;

typedef struct {
	bool       is_json;
	bool       has_hashes;       /* in the column password_hash */
	GArray    *rows;             /* of UserRow; without those that could not be read */
	GPtrArray *faults, *ignored; /* texts; the names of some unknown columns */
	bool       is_export;        /* of EMQX 4, whose passwords are all hashes */
	GPtrArray *omitted;          /* static texts: the parts of an export that are not read */
} UserTable;

#define USER_TABLE_ADVICE "\"user import\" in vibemqctl(1) tells how to get a file with the users"

/* `text` has LF at the ends of its lines. */
UserTable *user_table_read(const char *text);
void       user_table_free(UserTable *table);

/* Reads a list with a user name on each line. Its rows have only COLUMN_USER. */
UserTable *user_table_read_names(VmqText *text);

/* Adds a fault, and returns false. */
bool user_table_fail(UserTable *table, unsigned place, const char *format, ...) G_GNUC_PRINTF(3, 4);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(UserTable, user_table_free)
