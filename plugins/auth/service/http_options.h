/* SPDX-License-Identifier: Apache-2.0 */
/* http_options.h - the section `http` of the configuration, and the warnings about it */
#pragma once

#include "service/forms.h"

#include <vibemq/conf.h>

extern const VmqOption http_options[];

/* The options that service_new() reads from the section of each backend. */
/* clang-format off */
#define SERVICE_RIGHTS_OPTIONS \
	{.key = "rights_cache", \
	 .type = VMQ_OPTION_DURATION, \
	 .fallback = "1m", \
	 .max = 86400000, \
	 .help = "how long an answer about a topic holds"}, \
	{.key = "rights_grace", \
	 .type = VMQ_OPTION_DURATION, \
	 .fallback = "0s", \
	 .max = 86400000, \
	 .help = "how much longer a yes to publish holds while the service is down"}, \
	{.key = "rights_cache_size", \
	 .type = VMQ_OPTION_INT, \
	 .fallback = "4096", \
	 .min = 1, \
	 .max = 100000, \
	 .help = "answers about topics that are remembered for each client"}, \
	{.key = "rights_rate", \
	 .type = VMQ_OPTION_INT, \
	 .fallback = "100", \
	 .max = 1000000, \
	 .help = "questions about topics a second for each client; further ones wait"}
/* clang-format on */

/* The option with the URL for each kind of question. */
extern const char *const http_url_keys[N_ASK_KINDS];

/* Logs a warning if others on the network can read the passwords, or rights may be wider than meant. */
void http_warn(const VmqConf *conf);
