/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remote.h - a bridge to one other broker
 *
 * It connects to this broker first, and to the other one when that has succeeded. So in a cluster only
 * the node that has the session of the bridge connects to the other broker. When one connection ends,
 * it closes the other one, and tries again later: until then both brokers queue messages for it.
 * A failure of the other broker also moves the bridge on to the next of its addresses.
 *
 * Threads: control.
 */
#pragma once

#include "common/settings.h"
#include "startup.h"

#include <vibemq/broker.h>
#include <vibemq/control.h>
#include <vibemq/metrics.h>

typedef struct {
	VmqCounter connected, sent[2], dropped,
		failures; /* sent: to this broker, and to the others */
	VmqCounter undeferred, adapted, delayed;
} BridgeCounters;

typedef struct Remote Remote;

/* Takes the settings. The first attempt to connect follows at once. */
Remote *remote_new(VmqHost *host, RemoteSettings *settings, const BridgeCounters *counters);
void    remote_free(Remote *remote); /* accepts NULL; the sessions stay */

/*
 * A reload. Takes the bridge and its new settings, and returns the one that goes on. If the settings are
 * the same it stays connected, and tries at once what has failed.
 */
Remote *remote_reload(Remote *remote, RemoteSettings *settings);

/* Begins at once if the cluster has chosen this node meanwhile. */
void remote_choose_again(Remote *remote);

Queueing remote_get_queueing(const Remote *remote);

const char *remote_name(const Remote *remote);

/* A line of the command "bridges". `backlog` is that of its session here; -1: there is none. */
void remote_describe(const Remote *remote, int64_t backlog, VmqAnswer *answer);

/* How long this node has tried to connect; 0: it is connected, or another node runs the bridge. */
int64_t remote_get_outage_ms(const Remote *remote);
