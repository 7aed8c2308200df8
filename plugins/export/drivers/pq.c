/* SPDX-License-Identifier: Apache-2.0 */
/* pq.c - calls of libpq that block, but no longer than their attempt may take */
#include "drivers/pq.h"

#include <poll.h>
#include <pthread.h>

/* Rows are written in parts, so that the server works meanwhile. It shows its progress by the message. */
#define PART_ROWS     256u
#define MESSAGE_BYTES ((size_t) 4096)
#define FROZEN_MS     3000

/* The `mark` of a connection changes when it receives something. */
#define WAITING                                                                                \
	"FROM pg_stat_activity a, concat_ws(' ', pid, query_start, %s) mark "                  \
	"WHERE usename = session_user AND datname = current_database() AND xact_start IS NOT " \
	"NULL "                                                                                \
	"AND wait_event = 'ClientRead' AND application_name = current_setting('application_name')"
#define PROGRESS "(SELECT bytes_processed FROM pg_stat_progress_copy WHERE pid = a.pid)"

struct PqShared {
	pthread_mutex_t schema_lock;
	atomic_int pids[MAX_EXPORT_THREADS]; /* of the server's processes; 0: the slot is free */
};

PqShared *
pq_shared_new(void)
{
	PqShared *shared = g_new0(PqShared, 1);

	pthread_mutex_init(&shared->schema_lock, NULL);
	return shared;
}

void
pq_lock_schema(const Settings *settings)
{
	pthread_mutex_lock(&settings->pq_shared->schema_lock);
}

void
pq_unlock_schema(const Settings *settings)
{
	pthread_mutex_unlock(&settings->pq_shared->schema_lock);
}

atomic_int *
pq_protect(const PGconn *conn, const Settings *settings)
{
	atomic_int *pids = settings->pq_shared->pids;

	for (unsigned i = 0; i < MAX_EXPORT_THREADS; i++) {
		int none = 0;

		if (atomic_compare_exchange_strong(&pids[i], &none, PQbackendPID(conn)))
			return &pids[i];
	}
	return NULL;
}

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

char *
pq_describe_target(const Settings *settings, GPtrArray *hosts)
{
	return libpq_describe_url(settings->target, hosts);
}

PGconn *
pq_connect(Attempt *attempt)
{
	const Settings   *settings = attempt->settings;
	g_autofree char  *name = g_strconcat("vibemq export ", settings->name, NULL);
	g_autofree char  *error = NULL;
	const LibpqTarget target = {.url = settings->target,
	                            .sslmode = settings->has_tls ? "verify-full" : NULL,
	                            .session_attrs = "read-write",
	                            .application = name,
	                            .user = settings->username,
	                            .password = settings->password,
	                            .ca = settings->ca_file,
	                            .cert = settings->cert,
	                            .key = settings->key,
	                            .timeout_ms = settings->timeout_ms,
	                            .is_cancelled = attempt->is_cancelled};
	PGconn           *conn = libpq_connect(&target, &error);

	attempt->was_too_much = conn == NULL && error == NULL && !*attempt->is_cancelled;
	attempt->lacks_connection = conn == NULL && settings->n_threads > 1;

	const char *why = error != NULL ? error : "no server has accepted the connection (timeout)";

	if (attempt->lacks_connection)
		attempt_fail(attempt, "%s (cannot open one of the connections for \"threads: %u\")",
		             why, settings->n_threads);
	else if (conn == NULL)
		attempt_fail(attempt, "%s", why);
	attempt_extend(attempt);
	return conn;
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
		rows_append(g_string_truncate(part, 0), rows, at, MIN(PART_ROWS, rows->n - at));
		for (size_t i = 0; i < part->len; i += MESSAGE_BYTES)
			if (PQputCopyData(conn, part->str + i,
			                  (int) MIN(MESSAGE_BYTES, part->len - i)) != 1)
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
	/* statement_timeout and transaction_timeout */
	static const char *const time_limits[] = {"57014", "25P04", NULL};
	g_autoptr(PGresult) last = NULL;

	attempt_extend(attempt);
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
		if (PQresultErrorField(next, PG_DIAG_SQLSTATE) != NULL)
			attempt->was_too_much = g_strv_contains(
				time_limits, PQresultErrorField(next, PG_DIAG_SQLSTATE));
		PQclear(last);
		last = next;
		if (PQresultStatus(last) == PGRES_COPY_IN && !put_rows(conn, attempt, rows))
			return NULL;
	}

	const char *code = PQresultErrorField(last, PG_DIAG_SQLSTATE);
	const char *text = PQresultErrorField(last, PG_DIAG_MESSAGE_PRIMARY);

	if (code != NULL && text != NULL) {
		attempt_fail(attempt, "SQLSTATE %s", code);
		attempt_quote(attempt, text);
	} else if (!pq_is_ok(last)) {
		fail(conn, attempt);
	}
	return g_steal_pointer(&last);
}

bool
pq_do(PGconn *conn, Attempt *attempt, const char *sql)
{
	g_autoptr(PGresult) result = pq_run(conn, attempt, sql, NULL);

	return pq_is_ok(result);
}

/* This may be forbidden, so its errors do not replace that of the attempt. */
void
pq_end_frozen(PGconn *conn, const Attempt *failed)
{
	Attempt     own = {.settings = failed->settings, .is_cancelled = failed->is_cancelled};
	const char *progress = PQserverVersion(conn) >= 140000 ? PROGRESS : "0";
	g_autoptr(GString) sql = g_string_new(NULL);

	g_string_printf(sql, "SELECT array_agg(mark) " WAITING, progress);
	for (unsigned i = 0; i < MAX_EXPORT_THREADS; i++) {
		int pid = failed->settings->pq_shared->pids[i];

		if (pid != 0)
			g_string_append_printf(sql, " AND pid <> %d", pid);
	}

	g_autoptr(PGresult) before = pq_run(conn, &own, sql->str, NULL);

	if (pq_is_ok(before) && !PQgetisnull(before, 0, 0)) {
		for (int ms = 0; ms < FROZEN_MS && !*own.is_cancelled; ms += ATTEMPT_POLL_MS)
			poll(NULL, 0, ATTEMPT_POLL_MS);
		g_string_printf(sql,
		                "SELECT pg_terminate_backend(pid) " WAITING " AND mark = ANY (",
		                progress);
		pq_append_literal(sql, PQgetvalue(before, 0, 0));
		if (!*own.is_cancelled)
			pq_do(conn, &own, g_string_append_c(sql, ')')->str);
	}
	g_free(own.error);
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
