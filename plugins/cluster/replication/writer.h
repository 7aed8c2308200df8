/* SPDX-License-Identifier: Apache-2.0 */
/*
 * writer.h - sends a journal to its replicas, and says how much of it may be acknowledged
 *
 * store/map.h and stream.h define the terms. To lose nothing:
 *
 *  - A position is *released*, and may be acknowledged, when every *required* copy has confirmed both that
 *    position and a complete snapshot from this writer. So a new writer first sends snapshots to all.
 *  - A copy is required for as long as the map lists it. No timeout changes that.
 *  - A copy is also required while the writer's proposal to list it is undecided, as even an unanswered
 *    proposal may succeed. That lasts from just before proposing until the map has the proposed version.
 *  - The writer may propose a copy only if it has confirmed, in the current epoch, all that was released.
 *    A replica whose last receipt is from an earlier epoch may have deleted its copy since.
 *
 * A *feed* is the stream to one replica. A feed is *silent* if it has waited ack_timeout for a receipt
 * that shows progress. The states of a feed are:
 *
 *   DETACHED    while the replica's process is unknown, or after it has fallen too far behind
 *   COPYING     until the snapshot is complete, and the replica has nearly caught up
 *   FOLLOWING   from then on. Every release waits for such a feed, even if it is not required.
 *
 * This module does no I/O and reads no clock. Owner: the agent. Threads: one.
 * Memory: units are kept until all feeds have confirmed them, up to max_backlog, so that a replica can
 *         resume after a broken link. For an exception, see OVERTAKEN_BYTES in writer.c.
 */
#pragma once

#include "replication/stream.h"
#include "store/map.h"

typedef struct Writer Writer;

typedef struct {
	/* Returns false if the link is full or down. writer_continue() resumes sending. */
	bool (*send)(void *data, uint64_t process, const StreamPart *part);

	/* snapshot() requests a snapshot. release() allows acknowledging up to `position`. */
	void (*snapshot)(void *data, uint64_t journal);
	void (*release)(void *data, uint64_t journal, uint64_t position);

	/* Reports that a feed lags by more than max_backlog, and will start anew. */
	void (*on_overflow)(void *data, uint64_t disk);
} WriterOps;

typedef struct {
	int64_t  ack_timeout_ms;
	uint64_t max_backlog; /* bytes; 0: no limit */
} WriterConfig;

/* Creates a writer. Its positions start at 0, whatever earlier writers have appended. */
Writer *writer_new(const MapJournal *entry, const WriterConfig *config, const WriterOps *ops,
                   void *data);
void    writer_free(Writer *writer); /* accepts NULL */

/* Call this for each new `version` of the map. `entry->writer_disk` must not have changed. */
void writer_set_entry(Writer *writer, const MapJournal *entry, uint64_t version, int64_t now_ms);

/* Makes releases wait for `copies`. Call it before proposing to list them in map `version`. */
void writer_expect(Writer *writer, const MapCopies *copies, uint64_t version);

/* Adds feeds for the disks in `wanted`, and ends all others that are not required. */
void writer_set_feeds(Writer *writer, const MapCopies *wanted, int64_t now_ms);

/* Returns the random ID of the process that runs on `disk`, or 0. A new ID gets a new stream. */
typedef uint64_t (*WriterFindFunc)(void *data, uint64_t disk);

/* Starts streams and asks for receipts. Call it after a change of the feeds, and periodically. */
void writer_tick(Writer *writer, WriterFindFunc find, void *data, int64_t now_ms);

/* Appends a copy of `units` to all streams, and sends it. `end` is the position after the units. */
void writer_append(Writer *writer, VmqBytes units, uint64_t end, int64_t now_ms);

void writer_receive(Writer *writer, uint64_t process, const StreamReceipt *receipt, int64_t now_ms);

/* Resumes sending to a process whose link has room again. */
void writer_continue(Writer *writer, uint64_t process);

/*
 * Call this when a new link to `process` is up. Sending restarts at the last position that it has confirmed,
 * because the old link may have lost parts. If we simply went on, the replica would discard everything after
 * the gap, and on a thin link that useless data would delay the receipt that reports the gap.
 */
void writer_rewind(Writer *writer, uint64_t process);

/* Makes all feeds start anew, with a new snapshot. */
void writer_renew(Writer *writer, int64_t now_ms);

/*
 * Returns how many bytes the slowest feed has yet to confirm. The caller paces snapshots by this.
 * While any feed is COPYING, only COPYING feeds count; otherwise a replica that has just died would
 * slow the snapshot for its replacement. Silent feeds count only if no other one answers, and only
 * for a few ack_timeouts.
 */
uint64_t writer_get_lag(const Writer *writer, int64_t now_ms);

unsigned writer_count_following(const Writer *writer, int64_t now_ms); /* omits silent feeds */

bool writer_has_feed(const Writer *writer, uint64_t disk);
bool writer_may_list(const Writer *writer, uint64_t disk);

/* Returns how long we have waited for the replica on `disk` to make progress; 0 if up to date. */
int64_t writer_get_silence_ms(const Writer *writer, uint64_t disk, int64_t now_ms);

/* Returns a disk that blocks acknowledgements, as its feed is silent or not FOLLOWING; or 0. */
uint64_t writer_get_obstacle(const Writer *writer, int64_t now_ms);
