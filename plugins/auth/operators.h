/* SPDX-License-Identifier: Apache-2.0 */
/*
 * operators.h - who may log in at the console
 *
 * Only users of accounts.h can. No other source is asked, so neither a password file, a token, a service
 * nor allow_anonymous can give console rights.
 *
 * Threads: worker 0.
 */
#pragma once

#include "settings.h"

/* `settings` must live until operators_stop(). */
void operators_start(_Atomic(Settings *) *settings);
void operators_stop(void);
