/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reload_health.h - tells operators what the last reload has left undone
 *
 * A reload that fails makes the health status "degraded" until one succeeds. So does one that
 * could only read the old version of a file; it still applies the other files, which may revoke
 * something. Changes that wait for a restart are a warning.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

/* Adds the checks. health_stop() removes them. */
void reload_health_start(bool is_stand_in);

/* Call it before a reload reads its first file. */
void reload_health_begin(void);

/* Until reload_health_end(): the array that it has given to text_list_replaced(). */
GPtrArray *reload_health_get_replaced(void);

/*
 * Call it after in_use_end(). It logs the warnings. `unchanged` has the names of what only a restart
 * can change. If the reload has failed, `error` is set, and its message may be extended.
 */
void reload_health_end(const GPtrArray *unchanged, GError *error);

/* Makes the answer an error, and returns true, if the last reload has read the old version of a file. */
bool reload_health_refuse_replaced(VmqAnswer *answer);

/* Adds the warnings to the answer of a reload that has succeeded. */
void reload_health_put_warnings(VmqAnswer *answer);
