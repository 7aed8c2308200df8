/* SPDX-License-Identifier: Apache-2.0 */
/* postgresql.h - the source `postgresql`: a backend (backend.h) that finds users and rights with two queries */
#pragma once

#include "service/service.h"

extern const VmqOption postgresql_options[];

/* Call them in init() and exit(). */
void postgresql_start(void);
void postgresql_stop(void);

/*
 * Reads the section `postgresql`; NULL with `error` if something is wrong. It does not connect. Slow hashes wait in
 * the queue `passwords`. `limits` are for clients that wait for a connection.
 */
Source *postgresql_new(const VmqConf *conf, Checks *passwords, const CheckLimits *limits,
                       GError **error);

/* Logs a warning for each setting of a valid section that is probably a mistake. */
void postgresql_warn(const VmqConf *conf);
