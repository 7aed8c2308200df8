/* SPDX-License-Identifier: Apache-2.0 */
/* http_options.h - the section `http` of the configuration, and the warnings about it */
#pragma once

#include "forms.h"

#include <vibemq/conf.h>

extern const VmqOption http_options[];

/* The option with the URL for each kind of question. */
extern const char *const http_url_keys[N_ASK_KINDS];

/* Logs a warning if others on the network can read the passwords, or rights may be wider than meant. */
void http_warn(const VmqConf *conf);
