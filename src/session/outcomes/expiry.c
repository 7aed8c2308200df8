/* SPDX-License-Identifier: Apache-2.0 */
/* expiry.c - drops expired messages as fast as their receipts can leave */
#include "session/outcomes/expiry.h"

#include "run/worker.h"
#include "session/inspect.h"
#include "session/limits/waiting.h"
#include "session/session_priv.h"

#include <vibemq/log.h>

#define WORK_AT_ONCE 1000 /* sessions and messages */
#define STEP_MS      2
#define LOG_MS       60000

static _Thread_local struct {
	Timer    timer;    /* set during a walk */
	uint64_t position; /* of sessions_next_with_groups() */
	int64_t  began_ms;
} walk;

static void
on_step(Timer *timer)
{
	if (core.is_stopping)
		return;
	for (uint64_t work = 0; work < WORK_AT_ONCE;) {
		uint64_t next = walk.position;
		Session *session = sessions_next_with_groups(&next);

		if (session == NULL)
			return;

		Expired expired = waiting_drop_expired(session);

		if (expired.is_postponed)
			break;
		walk.position = next;
		work += 1 + expired.n;
	}
	if (vmq_now_ms() - walk.began_ms >= LOG_MS)
		vmq_warn_limited(
			LOG_MS, "session",
			"the receipts of expired messages are late, because a link or a disk "
			"on their way is busy; see \"vibemqctl peers\"");
	worker_set_timer(worker_here(), timer, vmq_now_ms() + STEP_MS);
}

void
expiry_catch_up(void)
{
	if (walk.timer.place != 0)
		return;
	walk.timer.func = on_step;
	walk.position = 0;
	walk.began_ms = vmq_now_ms();
	worker_set_timer(worker_here(), &walk.timer, vmq_now_ms() + 1);
}
