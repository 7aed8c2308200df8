/* SPDX-License-Identifier: Apache-2.0 */
/* check_sync.c - refuses `sync: 1s` where sessions can move to other nodes */
#include "daemon/check_sync.h"

#include <internal/section.h>

static const VmqConf *late_section; /* NULL: none has `sync: 1s` */
static bool           sessions_move;

void
check_sync_reset(void)
{
	late_section = NULL;
	sessions_move = false;
}

static bool
compare(GError **error)
{
	if (late_section == NULL || !sessions_move)
		return true;
	vmq_conf_set_error(
		late_section, error, "sync",
		"1s is not allowed in a cluster whose sessions move between nodes, because "
		"a crash could lose whole sessions with their queues: remove this option");
	return false;
}

bool
vmq_check_late_sync(const VmqConf *section, GError **error)
{
	late_section = section;
	return compare(error);
}

bool
vmq_check_moving_sessions(GError **error)
{
	sessions_move = true;
	return compare(error);
}
