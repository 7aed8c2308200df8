/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lookup.h - asks PostgreSQL about a whole batch, in one round trip
 *
 * The lookups return how many they have found, or -1 if the attempt has an error.
 */
#pragma once

#include "pq.h"

typedef enum {
	LOOKUP_ANYWHERE, /* this reads every partition */
	LOOKUP_AT_THEIR_TIMES,
	LOOKUP_AT_OTHER_TIMES, /* those that any other time_member, or none, would give them */
} LookupScope;

/* Items that the table has already get FATE_TAKEN. */
int lookup_stored(PGconn *conn, Attempt *attempt, const char *table, const Rows *rows,
                  LookupScope scope);

/* Adds the values to `rejected` that their type or the database's encoding cannot hold. */
int lookup_rejected(PGconn *conn, Attempt *attempt, const Rows *rows);

/*
 * SQL for the end of the COPY's transaction, which fails like a unique index if a row with NULL in its key is
 * there twice. Empty if there is no such row. It needs READ COMMITTED to see what another writer has added.
 */
char *lookup_make_null_check(const char *table, const Rows *rows);
