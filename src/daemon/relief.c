/* SPDX-License-Identifier: Apache-2.0 */
/* relief.c - frees memory when it is short */
#include "daemon/relief.h"

#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/storage/retained.h"
#include "net/conn.h"
#include "queue/cache.h"
#include "session/limits/budget.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

static int64_t n_shed_before; /* connections_shed, when memory was last found to be short */

/*
 * Every worker has run conns_shed(). Queues pay only if none had a connection to close. Those of a cluster's node do
 * not, because it may have just taken them over from a dead one.
 */
static void
on_connections_shed(void *bytes)
{
	if (!hooks_has_claim() && !cache_has_backlog() &&
	    vmq_counter_read(core.counters.connections_shed) == n_shed_before)
		budget_reclaim((uint64_t) GPOINTER_TO_SIZE(bytes) * vmq_workers());
}

void
relief_free(uint64_t bytes)
{
	void *share = GSIZE_TO_POINTER(bytes / vmq_workers() + 1); /* of each worker */

	vmq_warn_limited(60000, "memory",
	                 "%" G_GUINT64_FORMAT " KiB above limits.memory_limit: closing the "
	                 "connections that use most memory; %u retained messages stay (see "
	                 "limits.max_retained_messages), with %" G_GINT64_FORMAT
	                 " sessions and %" G_GINT64_FORMAT " KiB of payload in all messages",
	                 bytes / 1024, retained_count(core.retained),
	                 vmq_counter_read(core.counters.sessions),
	                 vmq_counter_read(core.counters.message_bytes) / 1024);
	budget_seal_all();
	n_shed_before = vmq_counter_read(core.counters.connections_shed);
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, conns_shed, share, NULL);
	vmq_retire(share, on_connections_shed);
}
