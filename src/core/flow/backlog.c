/* SPDX-License-Identifier: Apache-2.0 */
/* backlog.c - the bytes sent to another worker and not yet processed there */
#include "core/flow/backlog.h"

#include "core/common/core.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <internal/sink.h>
#include <vibemq/log.h>

/* The backlog from one worker to another. */
typedef struct {
	_Atomic uint64_t sent, processed; /* bytes since the start */
	_Atomic bool     is_throttling; /* the receiver tells the sender when there is room again */

	/* Used by the sender only. */
	VmqThrottle *throttle;    /* NULL: it was never needed */
	uint64_t     batch_bytes; /* in the batch of this turn, not sent yet */
} Backlog;

static Backlog backlogs[WORKER_MAX][WORKER_MAX]; /* from, to */

static uint64_t
unprocessed(const Backlog *backlog)
{
	return atomic_load_explicit(&backlog->sent, memory_order_relaxed) -
	       atomic_load_explicit(&backlog->processed, memory_order_relaxed);
}

uint64_t
backlog_bytes(unsigned to)
{
	return unprocessed(&backlogs[vmq_worker_here()][to]);
}

uint64_t
backlog_room(unsigned to)
{
	const Backlog *backlog = &backlogs[vmq_worker_here()][to];
	uint64_t       most = core_limits()->max_handover_bytes, bytes = unprocessed(backlog);

	if (bytes >= most ||
	    (backlog->throttle != NULL && !vmq_throttle_is_idle(backlog->throttle)))
		return 0;
	return most - bytes;
}

void
backlog_sent(unsigned to, uint64_t bytes)
{
	Backlog *backlog = &backlogs[vmq_worker_here()][to];

	backlog->batch_bytes = 0;
	atomic_fetch_add_explicit(&backlog->sent, bytes, memory_order_relaxed);
}

static VmqBacklog
measure(void *data)
{
	const Backlog *backlog = data;

	return (VmqBacklog){.sent = atomic_load_explicit(&backlog->processed, memory_order_relaxed),
	                    .unsent = unprocessed(backlog) + backlog->batch_bytes,
	                    .threshold = core_limits()->max_handover_bytes};
}

void
backlog_added(unsigned to, VmqAddr publisher, size_t size, uint64_t batch_bytes)
{
	unsigned here = vmq_worker_here();
	Backlog *backlog = &backlogs[here][to];

	if (publisher.worker != here)
		return;
	if (backlog->throttle == NULL) {
		backlog->throttle = vmq_throttle_new(measure, backlog, 0);
		vmq_throttle_set_name(backlog->throttle, "worker");
	}
	vmq_throttle_set_bound(backlog->throttle, VMQ_BOUND_BYTES);
	backlog->batch_bytes = batch_bytes;
	if (!vmq_throttle_added(backlog->throttle, publisher, size))
		return;
	atomic_store(&backlog->is_throttling, true);
	vmq_info_limited(10000, "deliver",
	                 "publishers are throttled, because worker %u cannot keep up "
	                 "(limits.max_handover_bytes)",
	                 to);
}

static void
on_room(void *data)
{
	Backlog *backlog = data;

	vmq_throttle_update(backlog->throttle);
	if (!vmq_throttle_is_idle(backlog->throttle))
		atomic_store(&backlog->is_throttling, true);
}

void
backlog_processed(unsigned from, uint64_t bytes)
{
	Backlog *backlog = &backlogs[from][vmq_worker_here()];

	atomic_fetch_add_explicit(&backlog->processed, bytes, memory_order_relaxed);
	if (unprocessed(backlog) <= core_limits()->max_handover_bytes / 2 &&
	    atomic_load(&backlog->is_throttling) && atomic_exchange(&backlog->is_throttling, false))
		vmq_invoke(from, on_room, backlog, NULL);
}

void
backlog_reset(void)
{
	for (unsigned from = 0; from < WORKER_MAX; from++)
		for (unsigned to = 0; to < WORKER_MAX; to++) {
			vmq_throttle_free(backlogs[from][to].throttle);
			backlogs[from][to] = (Backlog){0};
		}
}
