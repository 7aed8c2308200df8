/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libpq.h - how all users of libpq connect
 *
 * Threads: one that may block. libpq looks up names itself, and nothing can interrupt that.
 */
#pragma once

#include <glib.h>
#include <libpq-fe.h>
#include <netdb.h>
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
	unsigned    timeout_ms; /* for each address */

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

/* The options host, hostaddr and port of libpq: lists with commas, whose items correspond. */
typedef struct {
	GString *hosts, *addresses, *ports;
	unsigned n;
} LibpqServers;

static inline void
libpq_add_server(LibpqServers *servers, const char *host, const char *address, const char *port)
{
	const char *comma = servers->n++ > 0 ? "," : "";

	g_string_append_printf(servers->hosts, "%s%s", comma, host);
	g_string_append_printf(servers->addresses, "%s%s", comma, address);
	g_string_append_printf(servers->ports, "%s%s", comma, port);
}

/* Adds each address of a host, except the one for which `silent` waits. The name stays, for TLS. */
static inline void
libpq_add_host(LibpqServers *servers, const char *host, const char *address, const char *port,
               const PGconn *silent)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo      *found;
	const char           *name = *address != '\0' ? address : host;
	bool                  is_same_port = g_strcmp0(port, PQport(silent)) == 0 ||
	                    (*port == '\0' && g_strcmp0(PQport(silent), "5432") == 0);

	if (*name == '\0' || *name == '/' || *name == '@') { /* a Unix socket */
		if (!is_same_port || *PQhostaddr(silent) != '\0' ||
		    (*name != '\0' && !g_str_equal(name, PQhost(silent))))
			libpq_add_server(servers, host, "", port);
		return;
	}
	if (getaddrinfo(name, NULL, &hints, &found) != 0)
		return;
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
		char text[NI_MAXHOST];

		if (getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof(text), NULL, 0,
		                NI_NUMERICHOST) != 0)
			continue;

		g_autofree char *without_zone = g_strndup(text, strcspn(text, "%"));

		if (!is_same_port || !g_str_equal(without_zone, PQhostaddr(silent)))
			libpq_add_server(servers, host, text, port);
	}
	freeaddrinfo(found);
}

/* Lists the other servers of a connection. They may also come from a service file or the environment. */
static inline void
libpq_list_others(LibpqServers *servers, PGconn *silent)
{
	g_autoptr(PQconninfoOption) options = PQconninfo(silent);
	g_auto(GStrv) hosts = g_strsplit(libpq_find_option(options, "host"), ",", -1);
	g_auto(GStrv) addresses = g_strsplit(libpq_find_option(options, "hostaddr"), ",", -1);
	g_auto(GStrv) ports = g_strsplit(libpq_find_option(options, "port"), ",", -1);
	unsigned n_hosts = g_strv_length(hosts), n_addresses = g_strv_length(addresses);
	unsigned n_ports = g_strv_length(ports);

	*servers = (LibpqServers){g_string_truncate(servers->hosts, 0),
	                          g_string_truncate(servers->addresses, 0),
	                          g_string_truncate(servers->ports, 0), 0};
	for (unsigned i = 0; i < MAX(n_hosts, n_addresses); i++)
		libpq_add_host(servers, i < n_hosts ? hosts[i] : "",
		               i < n_addresses ? addresses[i] : "",
		               n_ports > 0 ? ports[MIN(i, n_ports - 1)] : "", silent);
}

static inline void
libpq_append_option(GString *text, const char *key, const char *value)
{
	g_string_append_printf(text, " %s='", key);
	for (; *value != '\0'; value++)
		g_string_append_printf(text, "%s%c", strchr("'\\", *value) != NULL ? "\\" : "",
		                       *value);
	g_string_append_c(text, '\'');
}

/* Returns a connection string, because only there does an empty value override an earlier one. */
static inline char *
libpq_replace_servers(const char *url, const LibpqServers *servers)
{
	g_autoptr(PQconninfoOption) options = PQconninfoParse(url, NULL);
	GString *text = g_string_new(NULL);

	for (const PQconninfoOption *at = options; at != NULL && at->keyword != NULL; at++)
		if (at->val != NULL)
			libpq_append_option(text, at->keyword, at->val);
	libpq_append_option(text, "host", servers->hosts->str);
	libpq_append_option(text, "hostaddr", servers->addresses->str);
	libpq_append_option(text, "port", servers->ports->str);
	return g_string_free(text, FALSE);
}

/* The URL overrides what comes before it. Without `servers`, it also names the hosts. */
static inline PGconn *
libpq_begin_connecting(const LibpqTarget *target, const LibpqServers *servers)
{
	g_autofree char *url = servers->n > 0 ? libpq_replace_servers(target->url, servers)
	                                      : g_strdup(target->url);
	const char      *pairs[][2] = {
		     {"sslmode", target->sslmode},
		     {"keepalives_idle", "30"},
		     {"tcp_user_timeout", "20000"},
		     {"target_session_attrs", target->session_attrs},
		     {"dbname", url},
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
	return PQconnectStartParams(keys, values, true);
}

/* Returns whether connecting has ended, well or not. False: an address is silent, or it was cancelled. */
static inline bool
libpq_await_connection(PGconn *conn, const LibpqTarget *target)
{
	g_autoptr(PQconninfoOption) options = PQconninfo(conn);
	int64_t limit_s = g_ascii_strtoll(libpq_find_option(options, "connect_timeout"), NULL, 10);
	int64_t limit_ms = limit_s > 0 && limit_s < target->timeout_ms / 1000 ? limit_s * 1000
	                                                                      : target->timeout_ms;
	int64_t due_us = 0;
	g_autoptr(GString) last = g_string_new(NULL);
	PostgresPollingStatusType status =
		PQstatus(conn) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;

	for (; status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED;
	     status = PQconnectPoll(conn)) {
		g_autofree char *server =
			g_strjoin(" ", PQhost(conn), PQhostaddr(conn), PQport(conn), NULL);

		if (!g_str_equal(server, last->str))
			due_us = g_get_monotonic_time() + limit_ms * 1000;
		g_string_assign(last, server);
		if (!libpq_await(conn, status == PGRES_POLLING_READING ? POLLIN : POLLOUT, due_us,
		                 target->is_cancelled))
			return false;
	}
	return true;
}

/*
 * Returns a connection that does not block, or NULL. Then *error is libpq's message, to be freed; it is
 * NULL if all servers are silent, and after a cancellation.
 *
 * Without blocking, libpq leaves an address that refuses, but knows no timeout for a silent one. So this
 * begins again without that address, and libpq chooses among the others as it does for psql.
 */
static inline PGconn *
libpq_connect(const LibpqTarget *target, char **error)
{
	g_autoptr(GString) hosts = g_string_new(NULL);
	g_autoptr(GString) addresses = g_string_new(NULL);
	g_autoptr(GString) ports = g_string_new(NULL);
	g_autoptr(GString) timeouts = g_string_new(NULL);
	LibpqServers servers = {hosts, addresses, ports, 0};

	*error = NULL;
	for (unsigned n_before = UINT_MAX; !*target->is_cancelled; n_before = servers.n) {
		PGconn *conn = libpq_begin_connecting(target, &servers);

		PQsetNoticeProcessor(conn, libpq_ignore_notice, NULL);
		if (libpq_await_connection(conn, target)) {
			if (PQstatus(conn) == CONNECTION_OK && PQsetnonblocking(conn, true) == 0)
				return conn;
			*error = g_strconcat(timeouts->str, PQerrorMessage(conn), NULL);
		} else if (!*target->is_cancelled) {
			g_string_append_printf(timeouts,
			                       "%s has not accepted the connection (timeout); ",
			                       PQhost(conn));
			libpq_list_others(&servers, conn);
		}
		PQfinish(conn);
		if (*error != NULL || servers.n == 0 || servers.n >= n_before)
			break;
	}
	return NULL;
}
