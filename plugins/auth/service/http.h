/* SPDX-License-Identifier: Apache-2.0 */
/* http.h - an HTTP service as a source: it decides on each client that it is asked about */
#pragma once

#include "service/service.h"

#include <vibemq/conf.h>

/* Registers the counter. Call it in init(). */
void http_start(void);

/* Reads the section `http`; NULL with `error` if something is wrong. `limits` are for clients that wait. */
Source *http_new(const VmqConf *conf, const CheckLimits *limits, GError **error);

/* Logs that it is asked about clients that TLS identifies at this listener, unless the operator has chosen that. */
void http_warn_of_certified(const Source *source, const char *listener);
