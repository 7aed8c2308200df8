/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client_workers.h - which workers have connections and sessions of clients
 *
 * Control carries the links and heartbeats of a node, which a burst of TLS handshakes would delay. So
 * it has no clients in a node that can spare a worker.
 *
 * Threads: any. The results are fixed once the plugins are initialised.
 */
#pragma once

#include "core/common/core.h"

#include <vibemq/loop.h>

#define WORKERS_TO_SPARE_CONTROL 4

static inline unsigned
client_workers_first(void)
{
	return core.node_id != NULL && vmq_workers() >= WORKERS_TO_SPARE_CONTROL ? 1 : 0;
}

static inline unsigned
client_workers_count(void)
{
	return vmq_workers() - client_workers_first();
}

/* Divides `n` among these workers. `turn` says which of them get the remainder. */
static inline unsigned
client_workers_share(unsigned worker, unsigned n, unsigned turn)
{
	unsigned count = client_workers_count();

	return worker < client_workers_first() ? 0 : (n + (worker + turn) % count) / count;
}
