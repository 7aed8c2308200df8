/* SPDX-License-Identifier: Apache-2.0 */
/*
 * startup.h - keeps a node from being ready until messages are queued for its bridges
 *
 * A bridge that runs here must have the SUBACKs of this broker. About the others, the command
 * "bridges" asks all nodes. The other broker is never waited for.
 *
 * Owner:   the plugin.        Threads: control.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/metrics.h>

typedef struct Startup Startup;

/* In the hook on_ready, as no node is chosen earlier. `remotes` must live as long, and may change. */
Startup *startup_new(VmqHost *host, const GPtrArray *remotes, VmqCounter timeouts);
void     startup_free(Startup *startup); /* accepts NULL */
