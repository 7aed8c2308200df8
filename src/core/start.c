/* SPDX-License-Identifier: Apache-2.0 */
/* start.c - creates and frees the state that all workers share: core.h */
#include "base/metrics.h"
#include "core/common/core.h"
#include "core/common/presence.h"
#include "core/common/registry.h"
#include "core/flow/backlog.h"
#include "core/plugins/ended.h"
#include "core/plugins/outcome.h"
#include "core/plugins/tap.h"
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "core/watch/denial_stats.h"
#include "core/watch/timeline.h"
#include "core/watch/traffic.h"
#include "route/router.h"

void
core_start(unsigned n_workers, const Limits *limits, unsigned max_retained)
{
	counters_register(&core.counters);
	core.delivery_times = metrics_register_histogram(
		"vibemq_delivery_seconds", "The time from when a message comes until it is sent to "
					   "a client that is connected");
	core.router = router_new(n_workers);
	core.retained = retained_new(max_retained);
	registry_start(n_workers);
	presence_start(n_workers, limits->memory_limit);
	core.limits = g_memdup2(limits, sizeof(*limits));
}

void
core_stop(void)
{
	g_clear_pointer(&core.router, router_free);
	g_clear_pointer(&core.retained, retained_free);
	g_free(atomic_exchange(&core.limits, NULL));
	traffic_stop();
	registry_stop();
	presence_stop();
	backlog_reset();
	durable_reset();
	taps_reset();
	outcomes_reset();
	ended_reset();
	denial_stats_clear();
	timeline_clear();
	core.node_id = NULL;
	core.copy_prefix = NULL;
}
