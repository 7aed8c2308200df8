/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service.h - the source `http` or `postgresql`, which asks a server through a backend (backend.h)
 *
 * It caches logins and detects outages. http_rights.h has its questions about topics.
 */
#pragma once

#include "common/checks.h"
#include "service/backend.h"
#include "service/http_rights.h"

#include <vibemq/control.h>

/* Takes the backend. Reads max_connections and the options that begin with rights_ from `conf`. */
Source *service_new(Backend *backend, const VmqConf *conf, const CheckLimits *limits);

const Backend *service_get_backend(const Source *source); /* any thread */

Checks *http_get_checks(const Source *source); /* its places, max_connections. Any thread */

const FormTraits *http_get_traits(const Source *source); /* any thread */

/* See form_gives_mounts(). */
static inline bool
http_gives_mounts(const Source *source)
{
	return service_get_backend(source)->gives_mounts;
}

/* Whether the source wants to be asked about clients that TLS has identified. Any thread. */
static inline bool
http_checks_certified(const Source *source)
{
	return service_get_backend(source)->checks_certified;
}

/* Whether it wants to be asked about clients without a password or a user name. Any thread. */
static inline bool
http_checks_passwordless(const Source *source)
{
	return service_get_backend(source)->checks_passwordless;
}

unsigned service_get_cache_ms(const Source *source); /* rights_cache. Any thread */

/* VERDICT_YES comes with the user's hash, and VERDICT_NO means that the user could not log in. */
typedef void (*ServiceHashFunc)(void *data, VerdictKind verdict, const char *hash);

/*
 * Repeats the query of a client's login, only for the database. It is made on the client's worker. Worker 0 either
 * frees it, or sends it when it has a place among http_get_checks(); then done() is called once, later.
 */
HttpAsk *service_make_query(const Source *source, const VmqClient *client);
void     service_send_query(HttpAsk *ask, ServiceHashFunc done, void *data);
void     service_free_query(HttpAsk *ask);

/* The host at which some kind of request keeps failing; NULL: there is none. Worker 0. */
const char *http_find_outage(const Source *source);

/* If a request has failed, adds "error_ago_s", "last_error" and perhaps "last_request_failed". Worker 0. */
void service_put_last_error(const Source *source, VmqAnswer *answer);

/* Names a client whose message has long waited for an answer, and the topic; NULL: none. Worker 0. Free it. */
char *http_describe_blocked(const Source *source);
