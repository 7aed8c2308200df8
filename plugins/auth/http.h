/* SPDX-License-Identifier: Apache-2.0 */
/* http.h - an HTTP service as a source: it is asked about every client with a user name */
#pragma once

#include "checks.h"
#include "source.h"

#include <vibemq/conf.h>

extern const VmqOption http_options[];

/* Registers the counter. Call it in init(). */
void http_start(void);

/* Reads the section `http`; NULL with `error` if something is wrong. `limits` are for clients that wait. */
Source *http_new(const VmqConf *conf, const CheckLimits *limits, GError **error);

Checks *http_get_checks(const Source *source); /* its places, max_connections. Any thread */

bool http_hides_mount(const Source *source); /* see form_hides_mount(). Any thread */

/* The host at which some kind of request keeps failing; NULL: there is none. Worker 0. */
const char *http_find_outage(const Source *source);

/* Logs a warning if others on the network can read the passwords, or change rights. */
void http_warn(const VmqConf *conf);
