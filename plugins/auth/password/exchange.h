/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exchange.h - clients that log in with SCRAM (scram.h)
 *
 * This needs no thread: the client computes the hash, and the broker's two steps are fast.
 *
 * Threads: the client's worker.
 */
#pragma once

#include "password/passwd.h"

#include <vibemq/hooks.h>

/* Answers on_connect and on_auth for a client with an authentication method. `passwd` may be NULL. */
VmqVerdict exchange_step(const Passwd *passwd, VmqConnect *connect);
