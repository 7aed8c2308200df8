/* SPDX-License-Identifier: Apache-2.0 */
/* pq.h - calls of libpq that block, but no longer than their attempt may take */
#pragma once

#include "driver.h"
#include "rows.h"

#include <libpq-fe.h>

G_DEFINE_AUTOPTR_CLEANUP_FUNC(PGresult, PQclear)

/* NULL: the attempt has an error. */
PGconn *pq_connect(Attempt *attempt);

/*
 * Runs statements as one transaction; a COPY among them gets `rows`. Returns the last result, which may be
 * NULL. Unless pq_is_ok(), the attempt has an error.
 */
PGresult *pq_run(PGconn *conn, Attempt *attempt, const char *sql, const Rows *rows);
bool      pq_is_ok(const PGresult *result);

/* The same, for statements whose rows are not needed. */
bool pq_do(PGconn *conn, Attempt *attempt, const char *sql);

/* Watches the other connections of this export, and ends those that stay silent within a transaction. */
void pq_end_frozen(PGconn *conn, const Attempt *failed);

void pq_append_name(GString *sql, const char *name);
void pq_append_literal(GString *sql, const char *text);
