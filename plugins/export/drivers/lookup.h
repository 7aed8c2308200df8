/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lookup.h - asks PostgreSQL which rows of a batch are duplicates, and which values are invalid
 *
 * lookup_stored() and lookup_rejected() each need one round trip for the whole batch. They return
 * the number of rows or values that they have found, or -1 after setting the attempt's error.
 */
#pragma once

#include "drivers/pq.h"

typedef enum {
	LOOKUP_ANYWHERE, /* Search the whole table, which reads every partition. */
	LOOKUP_AT_THEIR_TIMES,

	/*
	 * An item may have been stored with a different timestamp, if the option `time_member` has
	 * changed since. So search at its arrival time, and at each other time in its payload.
	 */
	LOOKUP_AT_OTHER_TIMES,
} LookupScope;

/* Finds the items whose identifiers are already in the table, and marks them with FATE_TAKEN. */
int lookup_stored(PGconn *conn, Attempt *attempt, const char *table, const Rows *rows,
                  LookupScope scope);

/*
 * Finds the values that do not fit the type of their column or the encoding of the database, and
 * marks them in rows->rejected.
 */
int lookup_rejected(PGconn *conn, Attempt *attempt, const Rows *rows);

/*
 * A unique index does not detect duplicates that have NULL in a key column. This function returns
 * SQL that raises unique_violation for such duplicates, or "" if no row has NULL in its key.
 *
 * Run the SQL after the COPY, in the same transaction. The isolation level must be READ COMMITTED,
 * so that it sees the rows of concurrent writers.
 */
char *lookup_make_null_check(const char *table, const Rows *rows);

/*
 * Returns whether the index that `violation` names has only values of the message. Otherwise the
 * table is at fault, as with a sequence that lags behind imported rows.
 */
bool lookup_is_key_of_message(PGconn *conn, Attempt *attempt, const Rows *rows,
                              const PGresult *violation);

/* Refuses the items that conflict with stored rows. Returns their number, or -1. Stores nothing. */
int lookup_conflicts(PGconn *conn, Attempt *attempt, const char *table, const Rows *rows);
