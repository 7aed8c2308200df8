/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overwrite.c - with this in LD_PRELOAD, a variable of the broker has the same value in each turn
 *
 * That takes a rule out for which the broker has no switch. OVERWRITE_VALUE has 64 bits, and OVERWRITE_OFFSET is the
 * distance of the variable from an exported function.
 */
#include "lockstep.h"

#include <stdint.h>

/* Each turn of a worker begins with this. */
REPLACED(int, epoll_wait, int fd, void *events, int n_events, int timeout_ms)
{
	static void *variable;
	int          result = real_epoll_wait()(fd, events, n_events, timeout_ms);

	if (variable == NULL)
		variable = (char *) dlsym(RTLD_DEFAULT, "vmq_throttle_new") +
		           g_ascii_strtoll(g_getenv("OVERWRITE_OFFSET"), NULL, 10);
	*(int64_t *) variable = g_ascii_strtoll(g_getenv("OVERWRITE_VALUE"), NULL, 10);
	return result;
}
