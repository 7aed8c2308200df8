/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listener_guard.h - refuses a configuration with a listener whose clients nothing checks
 *
 * Such a listener would refuse every client (net/authenticate.c). Refusing the configuration
 * instead stops a rolling upgrade at the first node.
 *
 * Threads: control.
 */
#pragma once

#include "daemon/settings.h"

/* `settings` were read from `conf`, whose plugins have been checked. */
bool listener_guard_check(const VmqConf *conf, const Settings *settings, GError **error);
