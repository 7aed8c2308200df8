/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog.h - tells the broker while the disk does not answer
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/types.h>

typedef struct Watchdog Watchdog;

Watchdog *watchdog_new(const char *path, unsigned timeout_ms); /* `path` must outlive it */
void      watchdog_free(Watchdog *watchdog);                   /* accepts NULL */
