/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_config.h - vibemqd --check-config: finds what would keep the broker from starting
 *
 * It opens what the configuration names: files, plugins, addresses and the names of other nodes.
 *
 * Owner:   main.c.        Threads: the only one.
 */
#pragma once

#include "daemon/broker.h"

/*
 * Returns the exit status, and prints the mistakes; the last line has the one at which a start would stop. `file` is
 * for messages. root checks with the rights of `user`, or of the user of the service if that is NULL and there is one.
 */
int check_config(const char *file, const char *user, BrokerLoad load);
