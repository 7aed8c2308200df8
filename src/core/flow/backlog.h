/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlog.h - worker backlogs: the bytes sent to another worker and not yet processed there
 *
 * Clients can publish faster than another worker delivers to its thousand subscribers. Until then
 * the messages stay in memory. When the backlog reaches limits.max_handover_bytes, the clients that
 * publish most of it are throttled (VmqThrottle). Messages that were already read from them are
 * still delivered. Messages from other nodes have no publisher here, so they throttle nobody.
 *
 * Threads: any worker, for the batches that it sends or processes itself.
 */
#pragma once

#include <vibemq/types.h>

/* The backlog from this worker to the worker `to`, in bytes. */
uint64_t backlog_bytes(unsigned to);

/* The bytes that this worker may add in this turn before each message needs backlog_added(). */
uint64_t backlog_room(unsigned to);

/* Tells that a message of `size` bytes was added to the batch for `to`, now `batch_bytes` long. */
void backlog_added(unsigned to, VmqAddr publisher, size_t size, uint64_t batch_bytes);

/* Tells that this worker is about to send a batch to `to`. */
void backlog_sent(unsigned to, uint64_t bytes);

/* Tells that this worker has processed a batch from `from`. */
void backlog_processed(unsigned from, uint64_t bytes);

/* Resets all backlogs, when no worker runs any more. */
void backlog_reset(void);
