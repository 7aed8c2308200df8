/* SPDX-License-Identifier: Apache-2.0 */
/*
 * damage.h - reports damage to stored data; not installed, so it may change
 *
 * Threads: the control thread, after every plugin's init(), unless a function says otherwise.
 */
#pragma once

#include <vibemq/types.h>

/*
 * Reports damage that no other copy has repaired. The text becomes an event of the timeline, and a
 * reason of the verdict with the cause "disk_damaged". That lasts over restarts, until an operator
 * runs "confirm-damage", and for a day at most. The caller writes the log line.
 *
 * `key` identifies damage that may be found again, as at the next start: a second report with the
 * same key is ignored. If `key` is NULL, each report counts, and replaces one with the same text.
 */
VMQ_EXPORT void vmq_damage_report(const char *key, const char *format, ...) G_GNUC_PRINTF(2, 3);

/*
 * Records that the cluster has given up a copy of a journal; the verdict stays. `is_harmless` says
 * that it was only longer after a crash, and any loss is reported. "health" calls the folders aside-*
 * deletable only if each is of a harmless journal, and no node has any other record or report.
 */
VMQ_EXPORT void vmq_damage_note_journal(uint64_t journal, bool is_harmless);

/* Blocks until the reports so far are written. Otherwise that happens in the background. */
VMQ_EXPORT void vmq_damage_flush(void);

/* Returns whether the broker has started from a copy, or empty, instead of from its own journal. */
VMQ_EXPORT bool vmq_journal_is_replaced(void);

/*
 * The store of replicas calls vmq_replicas_note_damage() when its check in the background finds
 * the replica of a journal damaged. It repeats that until a new copy or a compaction has replaced
 * the damaged part. Each call is passed on to the one watcher, which NULL removes.
 */
typedef void (*VmqReplicaDamageFunc)(uint64_t journal, void *data);

VMQ_EXPORT void vmq_replicas_watch_damage(VmqReplicaDamageFunc func, void *data);
VMQ_EXPORT void vmq_replicas_note_damage(uint64_t journal);
