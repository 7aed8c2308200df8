/* SPDX-License-Identifier: Apache-2.0 */
/*
 * no_throttle.c - with this in LD_PRELOAD, the broker goes on reading from publishers that it throttles
 *
 * The broker has no switch for that, and a library cannot replace a function of the program. So this one overwrites
 * the pointer throttle_client (core/flow/throttle.h). NO_THROTTLE_OFFSET is its distance from an exported function.
 */
#include "lockstep.h"

#include <vibemq/types.h>

typedef void (*ThrottleFunc)(VmqAddr publisher, bool is_throttled);

static void
ignore(G_GNUC_UNUSED VmqAddr publisher, G_GNUC_UNUSED bool is_throttled)
{
}

/* Each turn of a worker begins with this. */
REPLACED(int, epoll_wait, int fd, void *events, int n_events, int timeout_ms)
{
	static void *pointer;

	if (pointer == NULL)
		pointer = (char *) dlsym(RTLD_DEFAULT, "vmq_throttle_new") +
		          g_ascii_strtoll(g_getenv("NO_THROTTLE_OFFSET"), NULL, 10);
	*(ThrottleFunc *) pointer = ignore;
	return real_epoll_wait()(fd, events, n_events, timeout_ms);
}
