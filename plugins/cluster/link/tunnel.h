/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tunnel.h - passes a link on to another process of this machine
 *
 * A process that stands in for a dead node has no port that other nodes could reach. They dial the node
 * that has started it, which copies the bytes in both directions.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/stream.h>

/* For g_ptr_array_new_with_free_func(). */
void tunnel_free(void *data);

/*
 * Takes over `outer`, whose first bytes were `hello`, and dials `address`. The tunnel is in `tunnels`
 * until either end has closed.
 */
void tunnel_open(GPtrArray *tunnels, VmqStream *outer, VmqBytes hello, const char *address,
                 VmqTls *tls);
