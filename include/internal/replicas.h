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

/*
 * As ops->read(), but for a damaged replica: it passes on a complete journal that has whatever can
 * still be read. It fails only for errors other than G_FILE_ERROR_IO.
 *
 * Threads: that of `handle`.
 */
VMQ_EXPORT bool vmq_replica_salvage(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func,
                                    void *data, GError **error);

/*
 * A *watermark* is a unit without records at the end of a commit. It says that all units up to the
 * previous watermark were acknowledged. So a copy of a journal shows whether it matters that
 * another copy lacks its end.
 */
typedef struct {
	VmqJournalExtent last;         /* The last watermark is here. */
	VmqJournalExtent acknowledged; /* At least this much was acknowledged. */
} VmqWatermarks;

/* Makes the broker write watermarks from now on. They cause no commits of their own. Control. */
VMQ_EXPORT void vmq_journal_write_watermarks(void);

/* As vmq_journal_extend(), and also updates `marks`, which begin as all zeros. Any thread. */
VMQ_EXPORT void vmq_journal_measure(VmqJournalExtent *extent, VmqWatermarks *marks, VmqBytes unit);

/* Returns how much of vmq_journal_get_found_extent() is known to be acknowledged. Control. */
VMQ_EXPORT VmqJournalExtent vmq_journal_get_found_acknowledged(void);

/* Calls func() with each part of what vmq_journal_copy_pack() would return, so that it is never in memory at once. */
VMQ_EXPORT void vmq_journal_copy_pack_parts(VmqJournalCopy *copy, VmqUnitFunc func, void *data);

/*
 * As vmq_journal_follow_pace(), but a round also pauses if what is safe is further on. That is so while a copy
 * is made that acknowledgements do not wait for. Control.
 */
VMQ_EXPORT void vmq_journal_follow_slowest(uint64_t position);

/* Whether so much waits in memory for the disk or a replica that what can wait should do so. Any worker. */
VMQ_EXPORT bool vmq_journal_is_behind(void);
