/* SPDX-License-Identifier: Apache-2.0 */
/* watchdog.c - tells the broker while the disk does not answer */
#include "watchdog.h"

#include "calls.h"

#include <vibemq/plugin.h>

/* In hang_timeout. Looks are counted, so the time in which the whole process stands still is not. */
#define LOOKS 10

struct Watchdog {
	const char *path;
	VmqTimer   *timer;
	VmqCounter  hangs;
	unsigned    interval_ms;
	uint64_t    oldest;
	unsigned    n_looks; /* that have found that call again */
};

static void
on_timer(void *data)
{
	Watchdog *watchdog = data;
	uint64_t  oldest = calls_find_oldest();

	watchdog->n_looks = oldest != 0 && oldest == watchdog->oldest ? watchdog->n_looks + 1 : 0;
	watchdog->oldest = oldest;
	vmq_timer_set(watchdog->timer, watchdog->interval_ms);

	bool is_hung = watchdog->n_looks >= LOOKS;

	if (is_hung == vmq_disk_is_hung())
		return;
	vmq_counter_add(watchdog->hangs, is_hung);
	vmq_set_disk_hung(is_hung);
	if (is_hung)
		vmq_error("persist",
		          "%s: the disk has not answered for hang_timeout, so this broker is not "
		          "ready. Check the disk, or the server of the volume",
		          watchdog->path);
	else
		vmq_info("persist", "%s: the disk answers again", watchdog->path);
}

Watchdog *
watchdog_new(const char *path, unsigned timeout_ms)
{
	Watchdog *watchdog = g_new0(Watchdog, 1);

	watchdog->path = path;
	watchdog->interval_ms = MAX(timeout_ms / LOOKS, 1);
	watchdog->timer = vmq_timer_new(on_timer, watchdog);
	watchdog->hangs =
		vmq_counter_register("vibemq_persist_hangs_total",
	                             "Times that the disk did not answer for hang_timeout");
	if (timeout_ms != 0)
		vmq_timer_set(watchdog->timer, watchdog->interval_ms);
	return watchdog;
}

void
watchdog_free(Watchdog *watchdog)
{
	if (watchdog == NULL)
		return;
	vmq_timer_free(watchdog->timer);
	g_free(watchdog);
}
