/* SPDX-License-Identifier: Apache-2.0 */
#include "postgresql/pg_pool.h"

#include <internal/threads.h>

#ifndef WITHOUT_PQ
#	include <internal/libpq.h>
#endif

#ifdef LIBPQ_HAS_PIPELINING

#	include "common/file.h"
#	include "common/wipe.h"

#	include <vibemq/log.h>
#	include <vibemq/loop.h>
#	include <vibemq/text.h>

#	define MAX_PASSWORD_BYTES 65536u
#	define MAX_ERROR_BYTES    400u

/* The server gets this time to report its own timeout, after which the connection is still usable. */
#	define SLACK_MS 250

/* After it got no new connection, a pool prefers the existing ones for this time. */
#	define GROWTH_PAUSE_MS 1000

/* The time in which the server stops counting the connections that it has refused. */
#	define RECOUNT_MS 100

/* Outdated statements stay in the server, so a connection replaces them only so often. */
#	define MAX_GENERATIONS 100

#	define STOP_WAIT_MS (5 * LIBPQ_POLL_MS)

#	define LIMITS_SQL                                                      \
		"SELECT pg_catalog.set_config('statement_timeout', $1, true), " \
		"pg_catalog.set_config('transaction_read_only', 'on', true)"

struct PgPool {
	LibpqTarget target; /* owns its strings, except for the static ones */
	unsigned    max_rows;
	atomic_bool has_pooler; /* such as PgBouncer, which has mixed up prepared statements */
	char       *login;      /* a digest of the URL and of all credentials */
	int64_t     full_until_ms;
	GQueue      spare; /* of Link, without a connection */
};

/* The limits and the query, and before each of them perhaps its preparation. */
#	define MAX_STEPS 4

typedef enum {
	LINK_IDLE,
	LINK_WORKS,
	LINK_REPORTS,   /* the thread has finished the job, and tells worker 0 */
	LINK_ABANDONED, /* the broker has stopped during the job */
} LinkState;

typedef enum {
	SEND_QUERY,
	SEND_UNPREPARED,
	SEND_PLAN,          /* EXPLAIN binds the values and plans the query, but reads no row */
	SEND_PLAN_OF_NULLS, /* the same with NULL for each value */
} SendMode;

typedef struct {
	PgPool           *pool;
	VmqSerial        *thread;
	PGconn           *conn; /* NULL: it is not connected */
	PgJob            *job;
	uint64_t          job_number;
	bool              was_connected; /* when it got the job */
	_Atomic LinkState state;

	/* Its thread only. */
	GSList     *prepared;         /* the SQL texts that `conn` has prepared */
	unsigned    generation;       /* a part of their names */
	const char *steps[MAX_STEPS]; /* of the pipeline: the text that each prepares, or NULL */
	unsigned    n_steps;
	SendMode    mode;
	int64_t     sent_us;
	bool        has_timed_out; /* without an answer, not even the server's own timeout */
	bool may_be_stale; /* the error may be that of a statement that was prepared earlier */
} Link;

/* These are for all pools. */
static GQueue busy;    /* of Link */
static GQueue idle;    /* of Link, with a connection; the last one that was used comes first */
static GQueue waiting; /* of PgJob, for a busy link */

static uint64_t    n_jobs;
static atomic_bool is_stopping;

/* ---- on the thread of a connection ---- */

/* Takes `error`. The first failure of a job counts. */
static void
fail(PgJob *job, PgOutcome outcome, char *error)
{
	g_autofree char *whole = error;

	if (job->outcome != PG_ROWS)
		return;
	job->outcome = outcome;
	job->error = g_utf8_make_valid(whole, (gssize) MIN(strlen(whole), MAX_ERROR_BYTES));
	for (char *at = job->error; *at != '\0'; at++)
		*at = g_ascii_iscntrl(*at) ? ' ' : *at;
	g_strchomp(job->error);
}

/* libpq's own message is not used, because it repeats the last errors of the server. */
static bool
fail_as_lost(PgJob *job)
{
	fail(job, PG_UNREACHABLE, g_strdup("the connection was lost"));
	return false;
}

/* Only the messages of class 42 are about the query itself. Others can quote a row, and so a hash. */
static void
note_error(Link *link, const PGresult *result)
{
	PgJob      *job = link->job;
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);

	if (code == NULL || message == NULL) {
		fail_as_lost(job);
		return;
	}

	/* PgBouncer has one code for all of its reasons to close a connection. */
	bool        is_closed = g_str_has_prefix(code, "57P") || g_str_equal(code, "08P01");
	PgOutcome   outcome = g_str_has_prefix(code, "22") ? PG_BAD_VALUE
	                      : is_closed                  ? PG_UNREACHABLE
	                                                   : PG_FAILED;
	const char *text = g_str_has_prefix(code, "42") ? message
	                   : g_str_equal(code, "57014") ? "the query took longer than timeout"
	                   : g_str_equal(code, "25006") ? "the query must not write"
	                                                : "the log of PostgreSQL has the message";

	/* The statement does not exist, or exists already. */
	bool is_mixed_up = g_str_equal(code, "26000") || g_str_equal(code, "42P05");

	if (is_mixed_up)
		link->pool->has_pooler = true;
	/* After ALTER TABLE, the types of its result or of its parameters may be wrong. */
	link->may_be_stale =
		is_mixed_up || (link->mode == SEND_QUERY &&
	                        (g_str_equal(code, "0A000") || g_str_has_prefix(code, "42") ||
	                         outcome == PG_BAD_VALUE));
	fail(job, outcome, g_strdup_printf("SQLSTATE %.5s: %s", code, text));
}

/* False: there are too many. */
static bool
add_rows(const Link *link, const PGresult *result)
{
	PgRows *rows = &link->job->rows;
	int     fields[PG_N_COLUMNS] = {0};

	for (PgColumn column = 0; column < PG_N_COLUMNS; column++) {
		rows->n_named[column] = 0;
		for (int field = 0; field < PQnfields(result); field++) {
			if (g_str_equal(PQfname(result, field), pg_column_names[column])) {
				rows->n_named[column]++;
				fields[column] = field;
			}
		}
	}
	for (int row = 0; row < PQntuples(result); row++) {
		if (pg_rows_count(rows) == link->pool->max_rows) {
			fail(link->job, PG_TOO_MANY_ROWS,
			     g_strdup_printf("the query returns more than %u rows: narrow it, or "
			                     "raise max_rows",
			                     link->pool->max_rows));
			return false;
		}
		for (PgColumn column = 0; column < PG_N_COLUMNS; column++)
			g_ptr_array_add(
				rows->cells,
				rows->n_named[column] == 0 ||
						PQgetisnull(result, row, fields[column])
					? NULL
					: g_strdup(PQgetvalue(result, row, fields[column])));
	}
	return true;
}

/* Waits until PQgetResult() would not block. */
static bool
await_result(Link *link, int64_t due_us)
{
	for (int unsent; (unsent = PQflush(link->conn)) != 0 || PQisBusy(link->conn);) {
		if (unsent < 0)
			return fail_as_lost(link->job);
		if (is_stopping || g_get_monotonic_time() >= due_us ||
		    !libpq_await(link->conn, unsent > 0 ? POLLIN | POLLOUT : POLLIN, due_us,
		                 &is_stopping)) {
			fail(link->job, PG_FAILED,
			     g_strdup_printf("it has not answered for %u ms (timeout)",
			                     link->pool->target.timeout_ms));
			link->has_timed_out = true;
			/* A pooler accepts more connections than it can serve. */
			if (!link->was_connected && link->job->outcome == PG_FAILED)
				link->job->admission = PG_IGNORED;
			return false;
		}
		if (!PQconsumeInput(link->conn))
			return fail_as_lost(link->job);
	}
	return true;
}

/* The name depends on the text, so that a pooler cannot make it mean the statement of another broker. */
static bool
send_statement(Link *link, const char *sql, int n_values, const char *const *values)
{
	if (link->mode != SEND_QUERY) {
		link->steps[link->n_steps++] = NULL;
		return PQsendQueryParams(link->conn, sql, n_values, NULL, values, NULL, NULL, 0);
	}

	g_autofree char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA1, sql, -1);
	g_autofree char *name = g_strdup_printf("%s_%u", digest, link->generation);

	if (g_slist_find_custom(link->prepared, sql, (GCompareFunc) strcmp) == NULL) {
		link->steps[link->n_steps++] = sql;
		if (!PQsendPrepare(link->conn, name, sql, n_values, NULL))
			return false;
	}
	link->steps[link->n_steps++] = NULL;
	return PQsendQueryPrepared(link->conn, name, n_values, values, NULL, NULL, 0);
}

/* The limits and the query are one transaction, so they also work behind a pooler such as PgBouncer. */
static bool
send_query(Link *link)
{
	const PgQuery          *query = link->job->query;
	g_autofree char        *timeout = g_strdup_printf("%u", link->pool->target.timeout_ms);
	const char             *limits[] = {timeout};
	g_autofree const char **values = g_new0(const char *, query->names->len);
	g_autofree char        *plan =
                link->mode >= SEND_PLAN ? g_strconcat("EXPLAIN ", query->sql, NULL) : NULL;
	const char *sql = plan != NULL ? plan : query->sql;

	for (unsigned i = 0; link->mode != SEND_PLAN_OF_NULLS && i < query->names->len; i++)
		values[i] = link->job->values[query->names->data[i]];
	link->n_steps = 0;
	link->sent_us = g_get_monotonic_time();
	return (PQenterPipelineMode(link->conn) && send_statement(link, LIMITS_SQL, 1, limits) &&
	        send_statement(link, sql, (int) query->names->len, values) &&
	        PQpipelineSync(link->conn)) ||
	       fail_as_lost(link->job);
}

/* Returns whether the connection can take another query. Rows come one by one, so max_rows limits the memory. */
static bool
read_results(Link *link)
{
	int64_t due_us =
		link->sent_us + (int64_t) (link->pool->target.timeout_ms + SLACK_MS) * 1000;
	unsigned n_ended = 0; /* of the steps */

	while (await_result(link, due_us)) {
		g_autoptr(PGresult) result = PQgetResult(link->conn);
		ExecStatusType status = PQresultStatus(result);

		if (result == NULL) {
			if (++n_ended > link->n_steps)
				return fail_as_lost(link->job);
			if (n_ended == link->n_steps - 1)
				PQsetSingleRowMode(link->conn);
		} else if (status == PGRES_PIPELINE_SYNC) {
			/* A query such as BEGIN would leave its transaction open. */
			return PQtransactionStatus(link->conn) == PQTRANS_IDLE;
		} else if (status == PGRES_FATAL_ERROR) {
			note_error(link, result);
		} else if (status == PGRES_PIPELINE_ABORTED) {
			fail_as_lost(link->job); /* unless it has the error of an earlier step */
		} else if (status == PGRES_COMMAND_OK && n_ended < link->n_steps &&
		           link->steps[n_ended] != NULL) {
			link->prepared =
				g_slist_prepend(link->prepared, g_strdup(link->steps[n_ended]));
		} else if (status != PGRES_SINGLE_TUPLE && status != PGRES_TUPLES_OK) {
			fail(link->job, PG_FAILED, g_strdup("the query is no SELECT statement"));
			return false;
		} else if (n_ended == link->n_steps - 1 && !add_rows(link, result)) {
			return false;
		}
	}
	return false;
}

static void
disconnect(Link *link)
{
	g_clear_pointer(&link->conn, PQfinish);
	g_clear_slist(&link->prepared, g_free);
	link->generation = 0;
}

static PgOutcome
attempt(Link *link, SendMode mode)
{
	PgJob *job = link->job;
	char  *error = NULL;

	link->mode = mode == SEND_QUERY && link->pool->has_pooler ? SEND_UNPREPARED : mode;
	link->may_be_stale = link->has_timed_out = false;
	link->sent_us = 0;
	job->outcome = PG_ROWS;
	job->admission = PG_ADMITTED;
	g_clear_pointer(&job->error, g_free);
	g_ptr_array_set_size(job->rows.cells, 0);
	if (link->conn == NULL)
		link->conn = libpq_connect(&link->pool->target, &error);
	if (link->conn == NULL) {
		job->admission = error != NULL ? PG_REFUSED : PG_IGNORED;
		fail(job, PG_UNREACHABLE,
		     error != NULL ? error
		                   : g_strdup("no server has accepted the connection (timeout)"));
	} else if (!send_query(link) || !read_results(link) || job->outcome == PG_UNREACHABLE) {
		disconnect(link);
		if (job->outcome == PG_UNREACHABLE && !link->was_connected)
			job->admission = PG_REFUSED;
	}
	return job->outcome;
}

/* If a statement is outdated right after its preparation, a pooler keeps an older one for that text. */
static void
retry_unprepared(Link *link)
{
	bool was_new = link->steps[link->n_steps - 2] != NULL;

	if (attempt(link, SEND_UNPREPARED) != PG_ROWS) {
		/* Settings of the role, such as search_path, apply only to a new session. */
		if (!was_new && g_str_has_prefix(link->job->error, "SQLSTATE 42")) {
			disconnect(link);
			attempt(link, SEND_QUERY);
		}
		return;
	}
	g_clear_slist(&link->prepared, g_free);
	if (was_new || ++link->generation >= MAX_GENERATIONS)
		link->pool->has_pooler = true;
}

/* The values are the cause if the error comes without reading a row, and does not come without them. */
static void
find_cause(Link *link)
{
	char *error = g_steal_pointer(&link->job->error);
	bool  is_of_values = attempt(link, SEND_PLAN) == PG_BAD_VALUE &&
	                    attempt(link, SEND_PLAN_OF_NULLS) != PG_BAD_VALUE;

	g_free(link->job->error);
	link->job->error = error;
	link->job->admission = PG_ADMITTED;
	link->job->outcome = is_of_values ? PG_BAD_VALUE : PG_FAILED;
}

/* The job has failed to open a connection, so it does not try that again if this one is dead. */
static void
attempt_after_refusal(Link *link)
{
	PgJob           *job = link->job;
	PgAdmission      admission = job->admission;
	g_autofree char *refusal = g_steal_pointer(&job->error);

	if (attempt(link, SEND_QUERY) == PG_UNREACHABLE) {
		job->admission = admission;
		g_free(job->error);
		job->error = g_steal_pointer(&refusal);
	} else if (link->conn != NULL) {
		vmq_warn_limited(60000, "auth",
		                 "the database gives no further connection, so queries wait for "
		                 "the open ones; if this lasts, lower max_connections: %s",
		                 refusal);
	}
}

static void on_done(void *data);

static void
on_work(void *data)
{
	Link     *link = data;
	PgJob    *job = link->job;
	LinkState works = LINK_WORKS;

	if (job->has_retried && !link->was_connected && strstr(job->error, "too many") != NULL)
		poll(NULL, 0, RECOUNT_MS);
	job->rows = (PgRows){.cells = g_ptr_array_new_with_free_func(wipe_free)};
	if (link->was_connected && job->admission != PG_ADMITTED)
		attempt_after_refusal(link);
	else if (attempt(link, SEND_QUERY) == PG_UNREACHABLE && link->was_connected)
		attempt(link, SEND_QUERY); /* an idle connection may have died */
	if (link->may_be_stale)
		retry_unprepared(link);
	if (job->outcome == PG_BAD_VALUE && job->needs_cause)
		find_cause(link);
	if (job->admission == PG_ADMITTED)
		job->read(job);
	job->took_us = link->sent_us != 0 ? g_get_monotonic_time() - link->sent_us : 0;
	g_clear_pointer(&job->rows.cells, g_ptr_array_unref);
	if (atomic_compare_exchange_strong(&link->state, &works, LINK_REPORTS))
		vmq_invoke(0, on_done, link, NULL);
}

/* ---- on worker 0 ---- */

/* Without `link`, the job opens a new connection. */
static void
start_job(PgJob *job, Link *link)
{
	if (link == NULL)
		link = g_queue_pop_head(&job->pool->spare);
	if (link == NULL) {
		link = g_new0(Link, 1);
		link->thread = vmq_serial_new_named("auth-postgresql");
	}
	link->pool = job->pool;
	link->job = job;
	link->was_connected = link->conn != NULL;
	g_queue_push_tail(&busy, link);
	if (is_stopping)
		return;
	link->state = LINK_WORKS;
	link->job_number = vmq_serial_add(link->thread, on_work, NULL, link);
}

static Link *
take_idle(const PgPool *pool, bool from_any_pool)
{
	for (GList *item = idle.head; item != NULL; item = item->next) {
		Link *link = item->data;

		if (link->pool == pool ||
		    (from_any_pool && g_str_equal(link->pool->login, pool->login))) {
			g_queue_delete_link(&idle, item);
			return link;
		}
	}
	return NULL;
}

/* This does not block: their threads are idle, and PQfinish() waits for no answer. */
static void
close_idle(const PgPool *pool, bool of_any_pool)
{
	for (Link *link; (link = take_idle(pool, of_any_pool)) != NULL;) {
		disconnect(link);
		g_queue_push_head(&link->pool->spare, link);
	}
}

/* After a refusal, links that still connect count, too: they may have taken the server's last places. */
static bool
can_wait(const PgJob *job)
{
	for (const GList *item = busy.head; item != NULL; item = item->next) {
		const Link *link = item->data;

		if ((link->was_connected ||
		     (job->admission == PG_REFUSED && link->job->number <= job->last_rival)) &&
		    g_str_equal(link->pool->login, job->pool->login))
			return true;
	}
	return false;
}

/* Starts or queues the job. False: it has tried to connect, and there is no connection to wait for. */
static bool
place_job(PgJob *job)
{
	bool  has_tried = job->admission != PG_ADMITTED;
	bool  is_full = has_tried || vmq_now_ms() < job->pool->full_until_ms;
	Link *link = take_idle(job->pool, is_full);

	if (link == NULL && is_full && can_wait(job))
		g_queue_push_tail(&waiting, job);
	else if (link != NULL || !has_tried)
		start_job(job, link);
	else
		return false;
	return true;
}

/* done() may run a job or free a pool, so those calls come last. */
static void
on_done(void *data)
{
	Link  *link = data;
	PgJob *job = link->job;
	GQueue unplaced = waiting, ended = G_QUEUE_INIT;

	if (is_stopping)
		return;
	g_assert(link->state == LINK_REPORTS);
	link->state = LINK_IDLE;
	g_queue_remove(&busy, link);
	g_queue_push_head(link->conn != NULL ? &idle : &link->pool->spare, link);
	g_queue_init(&waiting);
	/* Each of the others would cost one more timeout. */
	if (link->was_connected && link->has_timed_out)
		close_idle(link->pool, true);
	if (job->admission != PG_ADMITTED) {
		job->pool->full_until_ms = vmq_now_ms() + GROWTH_PAUSE_MS;
		job->last_rival = n_jobs;
	}
	/* PostgreSQL counts simultaneous attempts for its limit, and can refuse all. So the last tries again. */
	if (job->admission == PG_REFUSED && !job->has_retried && unplaced.length > 0 &&
	    !can_wait(job)) {
		job->has_retried = true;
		start_job(job, take_idle(job->pool, true));
	} else {
		g_queue_push_tail(job->admission == PG_ADMITTED ? &ended : &unplaced, job);
	}
	while ((job = g_queue_pop_head(&unplaced)) != NULL) {
		if (!place_job(job)) {
			job->read(job);
			g_queue_push_tail(&ended, job);
		}
	}
	while ((job = g_queue_pop_head(&ended)) != NULL)
		job->done(job);
}

void
pg_pool_run(PgPool *pool, PgJob *job)
{
	job->pool = pool;
	job->admission = PG_ADMITTED;
	job->number = ++n_jobs;
	place_job(job);
}

void
pg_pools_start(void)
{
	is_stopping = false;
}

void
pg_pools_stop(void)
{
	int64_t due_us = g_get_monotonic_time() + STOP_WAIT_MS * 1000;

	is_stopping = true;
	for (const GList *item = busy.head; item != NULL; item = item->next) {
		Link     *link = item->data;
		LinkState works = LINK_WORKS;

		while (link->state == LINK_WORKS && g_get_monotonic_time() < due_us)
			poll(NULL, 0, 1);
		if (!atomic_compare_exchange_strong(&link->state, &works, LINK_ABANDONED))
			vmq_serial_wait(link->thread, link->job_number);
	}
}

void
pg_pool_free(PgPool *pool)
{
	if (pool == NULL)
		return;
	close_idle(pool, false);
	for (Link *link; (link = g_queue_pop_head(&pool->spare)) != NULL; g_free(link))
		vmq_serial_free(link->thread);
	wipe_free((char *) pool->target.url);
	wipe_free((char *) pool->target.password);
	g_free((char *) pool->target.ca);
	g_free((char *) pool->target.cert);
	g_free((char *) pool->target.key);
	g_free(pool->login);
	g_free(pool);
}

/* ---- options ---- */

/* An "@" or "/" in a password makes a part of it the host, port or database, which messages show. */
static bool
check_url(const VmqConf *conf, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "url");
	g_autoptr(PQconninfoOption) url = PQconninfoParse(text, NULL);
	const char *port = libpq_find_option(url, "port");

	if (url != NULL && *text != '\0' && port[strspn(port, G_CSET_DIGITS ",")] == '\0' &&
	    strchr(libpq_find_option(url, "host"), '@') == NULL &&
	    strchr(libpq_find_option(url, "dbname"), '@') == NULL)
		return true;
	vmq_conf_set_error(conf, error, "url",
	                   "write it as postgresql://USER@HOST:PORT/DATABASE, and put the password "
	                   "into password_file");
	return false;
}

static bool
read_password(LibpqTarget *target, const VmqConf *conf, GError **error)
{
	if (!vmq_conf_has(conf, "password_file"))
		return true;

	g_autoptr(GError) cause = NULL;
	g_autofree char *warning = NULL;
	g_autoptr(VmqText) text = vmq_text_load(vmq_conf_get_string(conf, "password_file"),
	                                        VMQ_TEXT_PLAIN, MAX_PASSWORD_BYTES, &cause);

	target->password = text != NULL ? g_strdup(vmq_text_get_secret(text, &warning)) : NULL;
	if (warning != NULL)
		vmq_warn_limited(1000, "auth", "%s", warning);
	if (text != NULL && *target->password != '\0')
		return true;
	vmq_conf_set_error(conf, error, "password_file", "%s",
	                   text == NULL ? cause->message
	                                : "the file is empty; write the password into it");
	return false;
}

/* libpq reads the file again whenever it connects. */
static bool
read_pem(const char **path, const VmqConf *conf, const char *key, GError **error)
{
	if (!vmq_conf_has(conf, key))
		return true;

	g_autoptr(GError) cause = NULL;
	g_autoptr(VmqText) text = vmq_text_load_pem(vmq_conf_get_string(conf, key), &cause);

	*path = g_strdup(vmq_conf_get_string(conf, key));
	if (text == NULL)
		vmq_conf_set_error(conf, error, key, "%s", cause->message);
	return text != NULL;
}

static char *
digest_login(const LibpqTarget *target)
{
	const char *files[] = {target->ca, target->cert, target->key};
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

	for (unsigned i = 0; i < G_N_ELEMENTS(files); i++) {
		uint32_t digest = files[i] != NULL ? file_digest(files[i]) : 0;

		g_checksum_update(sum, (const guchar *) &digest, sizeof(digest));
	}
	g_checksum_update(sum, (const guchar *) target->url, (gssize) strlen(target->url) + 1);
	if (target->password != NULL)
		g_checksum_update(sum, (const guchar *) target->password, -1);
	return g_strdup(g_checksum_get_string(sum));
}

PgPool *
pg_pool_new(const VmqConf *conf, GError **error)
{
	if (vmq_conf_has(conf, "cert") != vmq_conf_has(conf, "key")) {
		vmq_conf_set_error(conf, error, NULL, "set both cert and key, or neither");
		return NULL;
	}

	PgPool      *pool = g_new0(PgPool, 1);
	LibpqTarget *target = &pool->target;

	pool->max_rows = (unsigned) vmq_conf_get_int(conf, "max_rows");
	*target = (LibpqTarget){.url = g_strdup(vmq_conf_get_string(conf, "url")),
	                        .sslmode = vmq_conf_has(conf, "ca") ? "verify-full" : NULL,
	                        .application = "vibemq auth",
	                        .timeout_ms = (unsigned) vmq_conf_get_int(conf, "timeout"),
	                        .is_cancelled = &is_stopping};
	if (check_url(conf, error) && read_password(target, conf, error) &&
	    read_pem(&target->ca, conf, "ca", error) &&
	    read_pem(&target->cert, conf, "cert", error) &&
	    read_pem(&target->key, conf, "key", error)) {
		pool->login = digest_login(target);
		return pool;
	}
	pg_pool_free(pool);
	return NULL;
}

char *
pg_pool_describe(const VmqConf *conf, GPtrArray *hosts)
{
	return libpq_describe_url(vmq_conf_get_string(conf, "url"), hosts);
}

char *
pg_pool_get_url_option(const VmqConf *conf, const char *key)
{
	g_autoptr(PQconninfoOption) url = PQconninfoParse(vmq_conf_get_string(conf, "url"), NULL);

	return g_strdup(libpq_find_option(url, key));
}

bool
pg_pool_verifies_server(const VmqConf *conf)
{
	g_autoptr(PQconninfoOption) url = PQconninfoParse(vmq_conf_get_string(conf, "url"), NULL);
	const char *mode = libpq_find_option(url, "sslmode");

	return *mode == '\0' ? vmq_conf_has(conf, "ca") : g_str_equal(mode, "verify-full");
}

#else /* Without a pool, the other functions have nothing to do. */

PgPool *
pg_pool_new(const VmqConf *conf, GError **error)
{
	vmq_conf_set_error(conf, error, NULL,
	                   "this build lacks the source postgresql: install libpq 14 or later with "
	                   "its headers, and configure vibemq with --with-postgresql");
	return NULL;
}

/* clang-format off */
void  pg_pool_free(G_GNUC_UNUSED PgPool *pool) {}
void  pg_pool_run(G_GNUC_UNUSED PgPool *pool, G_GNUC_UNUSED PgJob *job) {}
void  pg_pools_start(void) {}
void  pg_pools_stop(void) {}
char *pg_pool_describe(G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED GPtrArray *hosts) { return NULL; }
char *pg_pool_get_url_option(G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED const char *key) { return NULL; }
bool  pg_pool_verifies_server(G_GNUC_UNUSED const VmqConf *conf) { return false; }
/* clang-format on */

#endif
