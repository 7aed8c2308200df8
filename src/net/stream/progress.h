/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h - decides for how long a packet on a slow line is a sign of life
 *
 * Each byte that has moved proves the other side alive for a further 1 / min_rate seconds, but not
 * beyond the time at which the last byte moved. So a trickle falls behind until the keep alive runs
 * out, and a burst earns nothing for later.
 *
 * It has no clock and no socket; stream_progress.c measures the line.
 */
#pragma once

#include <internal/stream.h>

/* One direction of a connection. */
typedef struct {
	uint64_t n_bytes;  /* that have reached the other end */
	int64_t  moved_ms; /* when the last of them did */
} ProgressFlow;

typedef struct {
	ProgressFlow in, out;

	/*
	 * Output waits for the line. Only then does `out` count, because the kernel of a program
	 * that hangs still acknowledges bytes.
	 */
	bool has_backlog;
} ProgressSample;

/* `min_rate` is in bytes per second. With 0, any byte is a sign of life. */
void progress_update(VmqProgress *progress, const ProgressSample *sample, uint32_t min_rate);
