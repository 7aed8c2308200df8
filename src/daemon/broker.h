/* SPDX-License-Identifier: Apache-2.0 */
/*
 * broker.h - starts the broker, reloads its configuration, and stops it
 *
 * Owner:   main.c.        Threads: control, which is the main thread.
 */
#pragma once

#include <vibemq/conf.h>

#include "daemon/settings.h"

/* A process with this variable stands in for a dead node: plugins/cluster/failover/stand_in.h. */
#define BROKER_STAND_IN "VMQ_STAND_IN"

/* Reads the configuration again, for a reload. NULL with `error` set if it is wrong. */
typedef VmqConf *(*BrokerLoad)(Settings *settings, GError **error);

/*
 * Runs until SIGTERM or SIGINT and returns the exit status of the process. The plugins must be
 * loaded. Takes over `conf`; on SIGHUP `load` makes the next one.
 */
int broker_run(VmqConf *conf, const Settings *settings, BrokerLoad load);

/* The exit status after a start that has failed: EX_CONFIG if starting again does not help. */
int broker_exit_status(const GError *error);
