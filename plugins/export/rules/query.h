/* SPDX-License-Identifier: Apache-2.0 */
/*
 * query.h - runs the SQL of the option `select` on one message, with SQLite
 *
 * A query can read only its message (sql_table.h), and call only the functions of sql_functions.h.
 * Its time and memory are limited, whatever the payload is.
 *
 * Threads: one at a time for each query.
 */
#pragma once

#include "common/driver.h"

#define QUERY_NO_JSON "the payload is not valid JSON"

typedef struct Query Query;

typedef enum { VALUE_NULL, VALUE_NUMBER, VALUE_TEXT, VALUE_JSON, VALUE_BLOB } ValueKind;

/* A number is written as in JSON. Text is UTF-8 without NUL. JSON has passed json_disambiguate(). */
typedef struct {
	ValueKind kind;
	VmqBytes  bytes;
} Value;

typedef enum { QUERY_ROW, QUERY_NO_ROW, QUERY_FAILED, QUERY_CANCELLED } QueryResult;

/* What a query can see of a message. */
typedef struct {
	GPtrArray *names;  /* The JSON members that the query names. */
	GPtrArray *values; /* For each of them its JSON text, or NULL if it is missing. */
} Members;

#ifndef WITHOUT_SQLITE

/* Compiles the query. Returns NULL after setting *why, which the caller frees. */
Query *query_new(const char *sql, char **why);
void   query_free(Query *query);

/* Returns the name of a column, counted from 0, or NULL if the query has no more columns. */
const char *query_get_name(const Query *query, unsigned column);

/*
 * Runs the query. With QUERY_ROW, *row has a value for each column until the next call. With
 * QUERY_FAILED, the attempt has the error. It notes in the item whether that is suspicious.
 */
QueryResult query_run(Query *query, Item *item, Attempt *attempt, const Value **row);

/* Appends new strings to both arrays. Call it right after query_run() has skipped the item. */
void query_read_members(Query *query, const Item *item, const Members *members);

#else /* No query compiles, so none is ever run. */

static inline Query *
query_new(G_GNUC_UNUSED const char *sql, char **why)
{
	*why = g_strdup("vibemq was built without SQLite; install the development files of "
	                "libsqlite3, and build it again after ./configure --with-sqlite");
	return NULL;
}

static inline void
query_free(G_GNUC_UNUSED Query *query)
{
}

static inline const char *
query_get_name(G_GNUC_UNUSED const Query *query, G_GNUC_UNUSED unsigned column)
{
	return NULL;
}

static inline QueryResult
query_run(G_GNUC_UNUSED Query *query, G_GNUC_UNUSED Item *item, G_GNUC_UNUSED Attempt *attempt,
          G_GNUC_UNUSED const Value **row)
{
	g_assert_not_reached();
}

static inline void
query_read_members(G_GNUC_UNUSED Query *query, G_GNUC_UNUSED const Item *item,
                   G_GNUC_UNUSED const Members *members)
{
	g_assert_not_reached();
}

#endif
