/* SPDX-License-Identifier: Apache-2.0 */
/* http.h - an HTTP service as a source: it decides on each client that it is asked about */
#pragma once

#include "checks.h"
#include "forms.h"
#include "source.h"

#include <vibemq/conf.h>

/* Registers the counter. Call it in init(). */
void http_start(void);

/* Reads the section `http`; NULL with `error` if something is wrong. `limits` are for clients that wait. */
Source *http_new(const VmqConf *conf, const CheckLimits *limits, GError **error);

Checks *http_get_checks(const Source *source); /* its places, max_connections. Any thread */

const FormTraits *http_get_traits(const Source *source); /* any thread */

bool http_gives_mounts(const Source *source); /* see form_gives_mounts() */

/* Whether the source wants to be asked about clients that TLS has identified. Any thread. */
bool http_checks_certified(const Source *source);

/* Logs that it does so at this listener, unless the operator has chosen that. */
void http_warn_of_certified(const Source *source, const char *listener);

/* Whether it wants to be asked about clients without a password or a user name. Any thread. */
bool http_checks_passwordless(const Source *source);

/* The host at which some kind of request keeps failing; NULL: there is none. Worker 0. */
const char *http_find_outage(const Source *source);

/* Names a client whose message has long waited for an answer, and the topic; NULL: none. Worker 0. Free it. */
char *http_describe_blocked(const Source *source);
