/* SPDX-License-Identifier: Apache-2.0 */
/*
 * offload.h - the threads behind vmq_offload(), which run jobs that may block
 *
 * Owner:   broker.c.        Threads: control.
 */
#pragma once

#include <vibemq/loop.h>

/*
 * Waits for all jobs and ends the threads. The done() function of each job is called later, on its
 * worker, or in workers_stop() if the worker's loop has ended. vmq_offload() can start threads
 * again.
 */
void offload_stop(void);
