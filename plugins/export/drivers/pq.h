/* SPDX-License-Identifier: Apache-2.0 */
/* pq.h - blocking calls of libpq that return when their Attempt times out or is cancelled */
#pragma once

#include "common/driver.h"
#include "drivers/rows.h"

#include <internal/libpq.h>

/* Like vmq_digest_url(), but for a URL or a connection string of libpq. */
char *pq_describe_target(const Settings *settings, GPtrArray *hosts);

/* Returns a new value for Settings.pq_shared, which g_free() frees. */
PqShared *pq_shared_new(void);

/* A thread holds this lock while it looks for the table and its columns, and creates them. */
void pq_lock_schema(const Settings *settings);
void pq_unlock_schema(const Settings *settings);

/* Connects to the export's database. On failure, sets the attempt's error and returns NULL. */
PGconn *pq_connect(Attempt *attempt);

/*
 * Protects the connection from pq_end_frozen() in the export's other threads, until the caller sets
 * the result to 0. Returns NULL if threads that are ending still use all slots.
 */
atomic_int *pq_protect(const PGconn *conn, const Settings *settings);

/*
 * Runs the statements of `sql` as one transaction. If one is a COPY, `rows` is its data. Returns
 * the last result, which may be NULL. If pq_is_ok() is false for it, the attempt's error is set.
 */
PGresult *pq_run(PGconn *conn, Attempt *attempt, const char *sql, const Rows *rows);
bool      pq_is_ok(const PGresult *result);

/* Runs statements like pq_run(), but only returns whether they have succeeded. */
bool pq_do(PGconn *conn, Attempt *attempt, const char *sql);

/*
 * Terminates the other database sessions of this export that make no progress inside a transaction.
 * Such a session may belong to a frozen node, and hold a lock that this node needs. The function
 * blocks while it observes them.
 */
void pq_end_frozen(PGconn *conn, const Attempt *failed);

void pq_append_name(GString *sql, const char *name);
void pq_append_literal(GString *sql, const char *text);
