/* SPDX-License-Identifier: Apache-2.0 */
/* user_rows.h - turns the rows of a file for EMQX into users with hashes that the plugin auth knows */
#pragma once

#include "tools/ctl/user_table.h"

/* EMQX's password_hash_algorithm, which its files do not tell. */
typedef struct {
	char *algorithm;     /* NULL: as each hash looks, which never means pbkdf2 or plain */
	char *salt_position; /* NULL: prefix or suffix */
	char *mac_fun;       /* this and the next one are for pbkdf2 */
	int   iterations;
} Hashing;

typedef struct {
	unsigned    place;
	const char *name;            /* belongs to the table */
	char       *hash, *password; /* one of them */
	bool        is_superuser;
	bool        may_be_plain; /* its hash is from a column that can also have plain passwords */
} ImportedUser;

/* What is wrong with the options, or NULL. */
const char *user_rows_check_hashing(const Hashing *hashing);

/* Returns an ImportedUser for each good row, and adds the faults of the others to the table. */
GArray *user_rows_convert(UserTable *table, const Hashing *hashing);

/* Some random passwords look like a hash, too. */
bool user_rows_looks_hashed(const char *password);
