/* SPDX-License-Identifier: Apache-2.0 */
/* progress.c - decides for how long a packet on a slow line is a sign of life */
#include "net/stream/progress.h"

static void
add_flow(VmqProgress *progress, ProgressFlow flow, uint64_t n_before, uint32_t min_rate)
{
	if (flow.n_bytes <= n_before || flow.moved_ms <= progress->alive_ms)
		return;

	uint64_t most_ms = (uint64_t) (flow.moved_ms - progress->alive_ms);
	uint64_t earned_ms = min_rate != 0 ? (flow.n_bytes - n_before) * 1000 / min_rate : most_ms;

	progress->alive_ms += (int64_t) MIN(earned_ms, most_ms);
	progress->moved_ms = MAX(progress->moved_ms, flow.moved_ms);
}

void
progress_update(VmqProgress *progress, const ProgressSample *sample, uint32_t min_rate)
{
	add_flow(progress, sample->in, progress->n_in, min_rate);
	if (sample->has_backlog || progress->has_backlog)
		add_flow(progress, sample->out, progress->n_out, min_rate);
	progress->n_in = sample->in.n_bytes;
	progress->n_out = sample->out.n_bytes;
	progress->has_backlog = sample->has_backlog;
}
