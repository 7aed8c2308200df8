/* SPDX-License-Identifier: Apache-2.0 */
/* pq.c - calls of libpq that block, but no longer than their attempt may take */
#include "pq.h"

#include "rows.h"

#include <poll.h>

#define PART_ROWS 256u

static bool
await(PGconn *conn, Attempt *attempt, short events)
{
	struct pollfd watch = {.fd = PQsocket(conn), .events = events};

	while (poll(&watch, 1, ATTEMPT_POLL_MS) <= 0)
		if (attempt_is_over(attempt))
			return false;
	return true;
}

static bool
fail(PGconn *conn, Attempt *attempt)
{
	attempt_fail(attempt, "%s", PQerrorMessage(conn));
	return false;
}

static void
ignore_notice(void *unused, const char *text)
{
	(void) unused;
	(void) text;
}

/* The URL overrides what comes before it. With tcp_user_timeout, libpq leaves a dead host for the next. */
static PGconn *
begin_connecting(const Settings *settings)
{
	g_autofree char *name = g_strconcat("vibemq export ", settings->name, NULL);
	const char      *pairs[][2] = {
		     {"sslmode", settings->has_tls ? "verify-full" : NULL},
		     {"keepalives_idle", "30"},
		     {"tcp_user_timeout", "20000"},
		     {"target_session_attrs", "read-write"},
		     {"dbname", settings->target},
		     {"application_name", name},
		     {"client_encoding", "UTF8"},
		     {"user", settings->username},
		     {"password", settings->password},
		     {"sslrootcert", settings->ca_file},
		     {"sslcert", settings->cert},
		     {"sslkey", settings->key},
		     {NULL, NULL},
        };
	const char *keys[G_N_ELEMENTS(pairs)], *values[G_N_ELEMENTS(pairs)];

	for (unsigned i = 0; i < G_N_ELEMENTS(pairs); i++) {
		keys[i] = pairs[i][0];
		values[i] = pairs[i][1];
	}
	return PQconnectStartParams(keys, values, true);
}

PGconn *
pq_connect(Attempt *attempt)
{
	PGconn                   *conn = begin_connecting(attempt->settings);
	PostgresPollingStatusType status =
		PQstatus(conn) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;

	PQsetNoticeProcessor(conn, ignore_notice, NULL);
	while (status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED &&
	       await(conn, attempt, status == PGRES_POLLING_READING ? POLLIN : POLLOUT))
		status = PQconnectPoll(conn);
	if (status == PGRES_POLLING_OK && PQsetnonblocking(conn, true) == 0)
		return conn;
	if (status == PGRES_POLLING_OK || status == PGRES_POLLING_FAILED)
		fail(conn, attempt);
	PQfinish(conn);
	return NULL;
}

/* Until everything is sent, and PQgetResult() would not block. */
static bool
exchange(PGconn *conn, Attempt *attempt)
{
	for (int unsent; (unsent = PQflush(conn)) != 0 || PQisBusy(conn);) {
		if (unsent < 0)
			return fail(conn, attempt);
		if (!await(conn, attempt, unsent > 0 ? POLLIN | POLLOUT : POLLIN))
			return false;
		if (!PQconsumeInput(conn))
			return fail(conn, attempt);
	}
	return true;
}

static bool
put_rows(PGconn *conn, Attempt *attempt, const Rows *rows)
{
	g_autoptr(GString) part = g_string_new(NULL);

	for (unsigned at = 0; rows != NULL && at < rows->n; at += PART_ROWS) {
		rows_append(g_string_truncate(part, 0), rows->columns, rows->items + at,
		            MIN(PART_ROWS, rows->n - at));
		if (PQputCopyData(conn, part->str, (int) part->len) != 1)
			return fail(conn, attempt);
		if (!exchange(conn, attempt))
			return false;
		attempt_extend(attempt);
	}
	return PQputCopyEnd(conn, NULL) == 1 || fail(conn, attempt);
}

bool
pq_is_ok(const PGresult *result)
{
	return PQresultStatus(result) == PGRES_COMMAND_OK ||
	       PQresultStatus(result) == PGRES_TUPLES_OK;
}

/* The details of an error would quote the row. */
PGresult *
pq_run(PGconn *conn, Attempt *attempt, const char *sql, const Rows *rows)
{
	g_autoptr(PGresult) last = NULL;

	if (!PQsendQuery(conn, sql)) {
		fail(conn, attempt);
		return NULL;
	}
	for (;;) {
		if (!exchange(conn, attempt))
			return NULL;

		PGresult *next = PQgetResult(conn);

		if (next == NULL)
			break;
		PQclear(last);
		last = next;
		if (PQresultStatus(last) == PGRES_COPY_IN && !put_rows(conn, attempt, rows))
			return NULL;
	}
	if (PQresultErrorField(last, PG_DIAG_SQLSTATE) != NULL)
		attempt_fail(attempt, "%s (SQLSTATE %s)",
		             PQresultErrorField(last, PG_DIAG_MESSAGE_PRIMARY),
		             PQresultErrorField(last, PG_DIAG_SQLSTATE));
	else if (!pq_is_ok(last))
		fail(conn, attempt);
	return g_steal_pointer(&last);
}

bool
pq_do(PGconn *conn, Attempt *attempt, const char *sql)
{
	g_autoptr(PGresult) result = pq_run(conn, attempt, sql, NULL);

	return pq_is_ok(result);
}

/* The first of `doubled` is the quotation mark. */
static void
append_quoted(GString *sql, const char *text, const char *doubled)
{
	g_string_append_c(sql, *doubled);
	for (; *text != '\0'; text++) {
		if (strchr(doubled, *text) != NULL)
			g_string_append_c(sql, *text);
		g_string_append_c(sql, *text);
	}
	g_string_append_c(sql, *doubled);
}

void
pq_append_name(GString *sql, const char *name)
{
	append_quoted(sql, name, "\"");
}

void
pq_append_literal(GString *sql, const char *text)
{
	g_string_append_c(sql, 'E');
	append_quoted(sql, text, "'\\");
}
