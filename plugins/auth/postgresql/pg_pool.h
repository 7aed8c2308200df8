/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_pool.h - connections to PostgreSQL, each with a thread of its own
 *
 * A query takes an idle connection, or opens a new one. So the caller's limit for queries at the same time
 * is also that of the connections. If the server gives no new one, the query waits for one that exists.
 * That may be of another pool with the same login, such as that of another listener.
 *
 * A query may only read, and the server ends it after `timeout`.
 *
 * Threads: worker 0, unless a comment says otherwise.
 */
#pragma once

#include "postgresql/pg_query.h"
#include "postgresql/pg_rows.h"

#include <vibemq/conf.h>

typedef struct PgPool PgPool;

typedef enum {
	PG_ROWS,          /* `rows` has the result */
	PG_BAD_VALUE,     /* SQLSTATE class 22, such as a name that is no valid integer */
	PG_TOO_MANY_ROWS, /* max_rows */
	PG_FAILED,        /* the server has reported another error, or the time is over */
	PG_UNREACHABLE,   /* there is no connection, or it was lost */
} PgOutcome;

/* What has become of the attempt to get a working connection. */
typedef enum { PG_ADMITTED, PG_REFUSED, PG_IGNORED /* until the timeout */ } PgAdmission;

typedef struct PgJob PgJob;
struct PgJob {
	const PgQuery *query;
	char          *values[PG_N_NAMES]; /* NULL is SQL's NULL */
	bool           needs_cause; /* PG_BAD_VALUE becomes PG_FAILED unless `values` cause it */

	void (*read)(PgJob *job); /* after the query; on worker 0 if it got no connection */
	void (*done)(PgJob *job); /* on worker 0, after read() */

	PgOutcome outcome;
	int64_t   took_us; /* by the query and read(), without connecting; 0: it was not sent */
	PgRows    rows;    /* valid during read() */
	char *error; /* unless the outcome is PG_ROWS: one line that quotes no row. To be freed */

	/* Private to the pool. */
	PgPool     *pool;
	PgAdmission admission; /* of its last attempt */
	uint64_t    number;
	uint64_t    last_rival; /* the number of the newest job when that attempt failed */
	bool        has_retried;
};

/* Reads the options for connections, and their files. It does not connect. NULL with `error`. */
PgPool *pg_pool_new(const VmqConf *conf, GError **error);
void    pg_pool_free(PgPool *pool); /* it has no job; accepts NULL */

/* A job cannot be cancelled, since that would let clients make the broker reconnect at will. */
void pg_pool_run(PgPool *pool, PgJob *job);

/*
 * Call them in init() and exit(). After the stop, no job is done(), and no thread calls the broker. The stop
 * does not wait for a thread that looks up a name.
 */
void pg_pools_start(void);
void pg_pools_stop(void);

/* For a section that pg_pool_new() has accepted. Any thread. */
char *pg_pool_describe(const VmqConf *conf, GPtrArray *hosts);      /* like vmq_digest_url() */
char *pg_pool_get_url_option(const VmqConf *conf, const char *key); /* or ""; free it */
bool  pg_pool_verifies_server(const VmqConf *conf);                 /* sslmode is verify-full */
