/* SPDX-License-Identifier: Apache-2.0 */
/* auto_limits.c - the limits that follow from the control group or the machine */
#include "daemon/auto_limits.h"

#include "base/control_group.h"
#include "core/memory/memory.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

/*
 * The share of a control group's or machine's memory that the process may fill. The kernel also counts
 * other memory, such as socket buffers, and the process grows between two measurements.
 */
#define MEMORY_SHARE_PERCENT 80

/* By default, the live values of topics take at most this part of the memory limit. */
#define TRAFFIC_DIVISOR 8

/* A container is resized without a signal. */
#define LOOK_MS 10000

typedef struct {
	uint64_t bytes;
	bool     is_container; /* else only the machine limits the memory */
	bool     is_unsure;    /* a file could not be read, so a limit may be missing */
} Memory;

static Memory    in_force; /* `bytes` is 0 unless the limit is automatic */
static Memory    seen;     /* by the job of vmq_offload(), as lxcfs can block */
static VmqTimer *timer;
static void (*notify)(void);

static void
measure(void *result)
{
	uint64_t group = control_group_memory("/"), machine = memory_measure_machine();

	*(Memory *) result = (Memory){MIN(group, machine), group != CONTROL_GROUP_NO_LIMIT,
	                              control_group_has_failed()};
}

static bool
is_news(Memory memory)
{
	return (!memory.is_unsure || in_force.bytes == 0 || memory.bytes < in_force.bytes) &&
	       (memory.bytes != in_force.bytes || memory.is_container != in_force.is_container);
}

static Limits
resolve_memory_limit(const Settings *settings)
{
	Limits limits = settings->limits;
	Memory now;

	if (limits.node_memory_limit ==
	    SETTINGS_AUTO) { /* a stand-in, in the container of its node */
		measure(&now);
		limits.node_memory_limit =
			now.is_container ? now.bytes / 100 * MEMORY_SHARE_PERCENT : 0;
	}
	if (limits.memory_limit != SETTINGS_AUTO) {
		in_force.bytes = 0;
		return limits;
	}
	measure(&now);

	bool has_changed = is_news(now);

	if (has_changed)
		in_force = now;

	uint64_t share = in_force.bytes / 100 * MEMORY_SHARE_PERCENT;

	limits.memory_limit = in_force.is_container ? share : 0;
	limits.machine_memory_limit = in_force.is_container ? 0 : share;
	if (has_changed && in_force.is_container)
		vmq_info("broker",
		         "limits.memory_limit: auto: the limit is %" G_GUINT64_FORMAT
		         " KiB, %d %% of the %" G_GUINT64_FORMAT
		         " KiB that the container or control group can use",
		         share / 1024, MEMORY_SHARE_PERCENT, in_force.bytes / 1024);
	else if (has_changed)
		vmq_info("broker",
		         "limits.memory_limit: auto: the limit is %" G_GUINT64_FORMAT
		         " KiB, %d %% of the machine's memory; it only refuses growth",
		         share / 1024, MEMORY_SHARE_PERCENT);
	return limits;
}

Limits
auto_limits_resolve(const Settings *settings)
{
	Limits limits = resolve_memory_limit(settings);

	if (settings->is_traffic_default && limits.memory_limit != 0)
		limits.max_traffic_bytes =
			CLAMP(limits.memory_limit / TRAFFIC_DIVISOR, 1, limits.max_traffic_bytes);
	return limits;
}

static void
on_measured(G_GNUC_UNUSED void *unused)
{
	if (timer == NULL)
		return;
	if (in_force.bytes != 0 && is_news(seen))
		notify();
	vmq_timer_set(timer, LOOK_MS);
}

static void
on_look(G_GNUC_UNUSED void *unused)
{
	if (in_force.bytes != 0)
		vmq_offload(measure, on_measured, &seen);
	else
		vmq_timer_set(timer, LOOK_MS);
}

void
auto_limits_watch(void (*on_change)(void))
{
	notify = on_change;
	timer = vmq_timer_new(on_look, NULL);
	vmq_timer_set(timer, LOOK_MS);
}

void
auto_limits_unwatch(void)
{
	g_clear_pointer(&timer, vmq_timer_free);
}
