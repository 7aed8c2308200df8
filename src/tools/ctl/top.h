/* SPDX-License-Identifier: Apache-2.0 */
/*
 * top.h - shows again and again how busy the brokers and their clients are
 *
 * On a terminal, it fills the screen until the operator presses q. Otherwise it prints one round after another.
 */
#pragma once

#include "tools/ctl/connection.h"

/* `node`: only this one; NULL: all. Returns false with an error. */
bool top_run(Connection *connection, const char *node, GError **error);
