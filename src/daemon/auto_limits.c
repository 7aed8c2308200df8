/* SPDX-License-Identifier: Apache-2.0 */
/* auto_limits.c - the limits that follow from the control group or the machine */
#include "daemon/auto_limits.h"

#include "base/control_group.h"
#include "core/memory/memory.h"

#include <vibemq/log.h>

/*
 * The share of a control group's or machine's memory that the process may fill. The kernel also counts
 * other memory, such as socket buffers, and the process grows between two measurements.
 */
#define MEMORY_SHARE_PERCENT 80

/* By default, the live values of topics take at most this part of the memory limit. */
#define TRAFFIC_DIVISOR 8

static Limits
resolve_memory_limit(const Settings *settings)
{
	static uint64_t logged_group; /* so that reloads do not repeat the line */
	Limits          limits = settings->limits;

	if (limits.memory_limit != SETTINGS_AUTO) {
		logged_group = 0;
		return limits;
	}

	uint64_t group = control_group_memory("/");
	bool     is_logged = group == logged_group;

	logged_group = group;
	if (group == CONTROL_GROUP_NO_LIMIT) {
		limits.memory_limit = 0;
		limits.machine_memory_limit = memory_measure_machine() / 100 * MEMORY_SHARE_PERCENT;
		if (!is_logged)
			vmq_info("broker",
			         "limits.memory_limit: auto: the limit is %" G_GUINT64_FORMAT
			         " KiB, %d %% of the machine's memory; it only refuses growth",
			         limits.machine_memory_limit / 1024, MEMORY_SHARE_PERCENT);
		return limits;
	}
	limits.memory_limit = group / 100 * MEMORY_SHARE_PERCENT;
	if (!is_logged)
		vmq_info("broker",
		         "limits.memory_limit: auto: the limit is %" G_GUINT64_FORMAT
		         " KiB, %d %% of the %" G_GUINT64_FORMAT " KiB of the control group",
		         limits.memory_limit / 1024, MEMORY_SHARE_PERCENT, group / 1024);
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
