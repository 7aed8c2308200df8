/* SPDX-License-Identifier: Apache-2.0 */
/* sealing.h - how far queues are behind on their way to disk; not installed, so it may change */
#pragma once

#include <vibemq/sink.h>

/*
 * `unsent` is the memory that sealing is about to free, and `sent` what it has freed. Sealing needs no consumer,
 * and one that has failed does not count, so `unsent` falls by itself. From `threshold` on, whoever adds to
 * queues must wait. The broker throttles its own clients then. Threads: any worker.
 */
VMQ_EXPORT VmqBacklog vmq_sealing_get_backlog(void);
