/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libpq.h - how all users of libpq connect
 *
 * Threads: one that may block. libpq looks up names itself, and nothing can interrupt that.
 */
#pragma once

#include <glib.h>
#include <libpq-fe.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

/* A wait notices its deadline and its cancellation within this time. */
#define LIBPQ_POLL_MS 100

G_DEFINE_AUTOPTR_CLEANUP_FUNC(PGresult, PQclear)
G_DEFINE_AUTOPTR_CLEANUP_FUNC(PQconninfoOption, PQconninfoFree)

/* Strings are NULL if they are not set. */
typedef struct {
	const char *url;                     /* or a connection string */
	const char *sslmode, *session_attrs; /* unless the URL has them */
	const char *application, *user, *password, *ca, *cert, *key;
	unsigned    timeout_ms; /* for each host */

	const atomic_bool *is_cancelled;
} LibpqTarget;

/* Returns "" if the URL does not have the option. */
static inline const char *
libpq_find_option(const PQconninfoOption *url, const char *key)
{
	for (; url != NULL && url->keyword != NULL; url++)
		if (g_str_equal(url->keyword, key) && url->val != NULL)
			return url->val;
	return "";
}

/* Like vmq_digest_url(), but for a URL or a connection string of libpq. */
static inline char *
libpq_describe_url(const char *text, GPtrArray *hosts)
{
	g_autoptr(PQconninfoOption) url = PQconninfoParse(text, NULL);
	const char *key = *libpq_find_option(url, "hostaddr") != '\0' ? "hostaddr" : "host";
	const char *host = libpq_find_option(url, key), *port = libpq_find_option(url, "port");
	g_auto(GStrv) names = g_strsplit(*host != '\0' ? host : "localhost", ",", -1);

	for (char **name = names; *name != NULL; name++)
		g_ptr_array_add(hosts, g_strdup(*name));
	return g_strjoin(" ", "port", *port != '\0' ? port : "5432",
	                 libpq_find_option(url, "service"), libpq_find_option(url, "dbname"), NULL);
}

/* Waits for the socket. False: the time `due_us` has come, or the wait was cancelled. */
static inline bool
libpq_await(PGconn *conn, short events, int64_t due_us, const atomic_bool *is_cancelled)
{
	struct pollfd watch = {.fd = PQsocket(conn), .events = events};

	while (poll(&watch, 1, LIBPQ_POLL_MS) <= 0)
		if (*is_cancelled || g_get_monotonic_time() >= due_us)
			return false;
	return true;
}

static inline void
libpq_ignore_notice(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const char *text)
{
}

/* A list with commas that begins with its entry `first`; NULL: it has none such. */
static inline char *
libpq_rotate(const PQconninfoOption *url, const char *key, unsigned first)
{
	const char *list = libpq_find_option(url, key), *at = list;

	for (unsigned i = 0; i < first; i++, at++) {
		at = strchr(at, ',');
		if (at == NULL)
			return NULL;
	}
	return first == 0 ? g_strdup(list)
	                  : g_strdup_printf("%s,%.*s", at, (int) (at - list - 1), list);
}

/* The URL overrides what comes before it. NULL: it has no host with the index `first`. */
static inline PGconn *
libpq_begin_connecting(const LibpqTarget *target, const PQconninfoOption *url, unsigned first)
{
	g_autofree char *hosts = libpq_rotate(url, "host", first);
	g_autofree char *addresses = libpq_rotate(url, "hostaddr", first);
	g_autofree char *ports = libpq_rotate(url, "port", first);
	const char      *pairs[][2] = {
		     {"sslmode", target->sslmode},
		     {"keepalives_idle", "30"},
		     {"tcp_user_timeout", "20000"},
		     {"target_session_attrs", target->session_attrs},
		     {"dbname", target->url},
		     {"host", hosts},
		     {"hostaddr", addresses},
		     {"port", ports},
		     {"application_name", target->application},
		     {"client_encoding", "UTF8"},
		     {"user", target->user},
		     {"password", target->password},
		     {"sslrootcert", target->ca},
		     {"sslcert", target->cert},
		     {"sslkey", target->key},
		     {NULL, NULL},
        };
	const char *keys[G_N_ELEMENTS(pairs)], *values[G_N_ELEMENTS(pairs)];

	for (unsigned i = 0; i < G_N_ELEMENTS(pairs); i++) {
		keys[i] = pairs[i][0];
		values[i] = pairs[i][1];
	}
	return hosts != NULL || addresses != NULL ? PQconnectStartParams(keys, values, true) : NULL;
}

/*
 * Returns a connection that does not block, or NULL. Then *error is libpq's message, to be freed; it is
 * NULL after a timeout or a cancellation.
 *
 * Without blocking, libpq leaves a host that refuses, but knows no timeout for a silent one.
 */
static inline PGconn *
libpq_connect(const LibpqTarget *target, char **error)
{
	g_autoptr(PQconninfoOption) url = PQconninfoParse(target->url, NULL);
	int64_t limit_s = g_ascii_strtoll(libpq_find_option(url, "connect_timeout"), NULL, 10);
	int64_t limit_ms = limit_s > 0 && limit_s < target->timeout_ms / 1000 ? limit_s * 1000
	                                                                      : target->timeout_ms;
	PGconn *conn;

	*error = NULL;
	for (unsigned i = 0; *error == NULL && !*target->is_cancelled &&
	                     (conn = libpq_begin_connecting(target, url, i)) != NULL;
	     i++) {
		int64_t                   due_us = g_get_monotonic_time() + limit_ms * 1000;
		PostgresPollingStatusType status = PQstatus(conn) == CONNECTION_BAD
		                                           ? PGRES_POLLING_FAILED
		                                           : PGRES_POLLING_WRITING;

		PQsetNoticeProcessor(conn, libpq_ignore_notice, NULL);
		while (status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED &&
		       libpq_await(conn, status == PGRES_POLLING_READING ? POLLIN : POLLOUT, due_us,
		                   target->is_cancelled))
			status = PQconnectPoll(conn);
		if (status == PGRES_POLLING_OK && PQsetnonblocking(conn, true) == 0)
			return conn;
		if (status == PGRES_POLLING_OK || status == PGRES_POLLING_FAILED)
			*error = g_strdup(PQerrorMessage(conn));
		PQfinish(conn);
	}
	return NULL;
}
