/* SPDX-License-Identifier: Apache-2.0 */
/* replicas.h - additions to <vibemq/replicas.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/replicas.h>

/*
 * As ops->read(), but without the messages that a failover to this node does not need: those that nobody waits
 * for any more, and retained ones that this node has, too. It reads the replica twice.
 *
 * Threads: that of `handle`.
 */
VMQ_EXPORT bool vmq_replica_read_needed(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func,
                                        void *data, GError **error);

/* Calls func() with each part of what vmq_journal_copy_pack() would return, so that it is never in memory at once. */
VMQ_EXPORT void vmq_journal_copy_pack_parts(VmqJournalCopy *copy, VmqUnitFunc func, void *data);

/*
 * As vmq_journal_follow_pace(), but a round also pauses if what is safe is further on. That is so while a copy
 * is made that acknowledgements do not wait for. Control.
 */
VMQ_EXPORT void vmq_journal_follow_slowest(uint64_t position);

/* Whether so much waits in memory for the disk or a replica that what can wait should do so. Any worker. */
VMQ_EXPORT bool vmq_journal_is_behind(void);
