/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sink_queue.h - a plugin's queue of numbered messages, whose middle is in segments; not installed
 *
 * The journal keeps it as a sink without subscriptions. It counts towards limits.queue_memory, but not
 * towards the limits for all queues. Threads: control.
 */
#pragma once

#include <vibemq/loop.h>
#include <vibemq/sink.h>

typedef struct VmqSinkQueue VmqSinkQueue;

/*
 * `name` is as for vmq_sink_keep(). `timer` is set when a message may have become available, or the queue empty.
 * The second function returns the queue that the journal had, or NULL. Call it in on_started: later that is lost.
 */
VMQ_EXPORT VmqSinkQueue *vmq_sink_queue_new(const char *name, VmqTimer *timer);
VMQ_EXPORT VmqSinkQueue *vmq_sink_queue_claim(const char *name, VmqTimer *timer);

/* Its messages and segments are deleted, unless the broker ends. */
VMQ_EXPORT void vmq_sink_queue_free(VmqSinkQueue *self);

/* `msg` has QoS 1 or 2, and numbers ascend. `grant` is as for vmq_sink_accept(). */
VMQ_EXPORT void vmq_sink_queue_add(VmqSinkQueue *self, VmqMsg *msg, const VmqGrant *grant,
                                   uint64_t number);

/* Removes the first message, also from the journal, and returns a reference. NULL: it is not in memory yet. */
VMQ_EXPORT VmqMsg *vmq_sink_queue_take(VmqSinkQueue *self, uint64_t *number);

/* These two and vmq_sink_queue_free() accept NULL. */
VMQ_EXPORT uint64_t vmq_sink_queue_get_length(const VmqSinkQueue *self);
VMQ_EXPORT uint64_t vmq_sink_queue_get_bytes(const VmqSinkQueue *self);

VMQ_EXPORT bool vmq_sink_queues_can_seal(void);
