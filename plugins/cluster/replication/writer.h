/* SPDX-License-Identifier: Apache-2.0 */
/*
 * writer.h - sends a journal to its replicas, and says how much of it may be acknowledged
 *
 * store/map.h and stream.h define the terms. These rules ensure that nothing is lost:
 *
 *  - A position is *released*, and may be acknowledged, when every *required* copy has confirmed
 *    it. Each must also have confirmed a complete snapshot from this writer. So a new writer first
 *    sends a snapshot to every replica.
 *  - A copy is required for as long as the map lists it. No timeout changes that.
 *  - A copy is also required from just before the writer proposes to list it, until the map has
 *    reached the proposed version, because an unanswered proposal may still succeed.
 *  - A copy may be proposed only if it has confirmed all that was released, in the current epoch. A
 *    replica that has confirmed only in an earlier epoch may have deleted its copy.
 *
 * A *feed* is the stream to one replica. It is *silent* if the replica has owed a receipt for
 * ack_timeout without making progress. Its state is:
 *
 *   DETACHED    while the replica's process is unknown, or after it has fallen too far behind
 *   COPYING     until the snapshot is complete, and the replica has nearly caught up
 *   FOLLOWING   from then on. Every release waits for such a feed, even if it is not required.
 *
 * This module does no I/O and reads no clock. Owner: the agent. Threads: one.
 * Memory: units are kept until all feeds have confirmed them, up to max_backlog. So a replica can
 *         resume after a broken link, unless another replica gets a large snapshot meanwhile.
 */
#pragma once

#include "replication/stream.h"
#include "store/map.h"

typedef struct Writer Writer;

typedef struct {
	/* Returns false if the link is full or down. writer_continue() resumes sending. */
	bool (*send)(void *data, uint64_t process, const StreamPart *part);

	/* See AgentOps.snapshot and AgentOps.release in agent/agent.h. */
	void (*snapshot)(void *data, uint64_t journal);
	void (*release)(void *data, uint64_t journal, uint64_t position);

	/* Reports that a feed lags by more than max_backlog, and will start anew. */
	void (*on_overflow)(void *data, uint64_t disk);
} WriterOps;

typedef struct {
	int64_t  ack_timeout_ms;
	uint64_t max_backlog; /* bytes; 0: no limit */
} WriterConfig;

/* The journal's positions count from 0 for each new writer. */
Writer *writer_new(const MapJournal *entry, const WriterConfig *config, const WriterOps *ops,
                   void *data);
void    writer_free(Writer *writer); /* accepts NULL */

/* Call this for each new `version` of the map. `entry->writer_disk` must not have changed. */
void writer_set_entry(Writer *writer, const MapJournal *entry, uint64_t version, int64_t now_ms);

/* Makes `copies` required. Call it before proposing to list them in that `version` of the map. */
void writer_expect(Writer *writer, const MapCopies *copies, uint64_t version);

/* Adds feeds for the disks in `wanted`, and ends all others that are not required. */
void writer_set_feeds(Writer *writer, const MapCopies *wanted, int64_t now_ms);

/* Returns the process of the node with `disk`; 0 if none answers. A new one gets a new stream. */
typedef uint64_t (*WriterFindFunc)(void *data, uint64_t disk);

/* Starts streams and asks for receipts. Call it after a change of the feeds, and periodically. */
void writer_tick(Writer *writer, WriterFindFunc find, void *data, int64_t now_ms);

/* Appends a copy of `units` to all streams, and sends it. `end` is the position after the units. */
void writer_append(Writer *writer, VmqBytes units, uint64_t end, int64_t now_ms);

void writer_receive(Writer *writer, uint64_t process, const StreamReceipt *receipt, int64_t now_ms);

/* Resumes sending to a process whose link has room again. */
void writer_continue(Writer *writer, uint64_t process);

/*
 * Call this for a new link: what the process has not confirmed is sent again. Otherwise parts behind
 * a gap would fill a thin link, and leave no room for the probe that finds the gap.
 */
void writer_rewind(Writer *writer, uint64_t process);

/* Makes all feeds start anew, with a new snapshot. */
void writer_renew(Writer *writer, int64_t now_ms);

/*
 * Returns how many bytes the slowest feed has yet to confirm. The host paces snapshots by this.
 * While any feed is COPYING, only COPYING feeds count; otherwise a replica that has just died would
 * slow the snapshot for its replacement. Silent feeds count only if no other one answers, and only
 * for a few ack_timeouts.
 */
uint64_t writer_get_lag(const Writer *writer, int64_t now_ms);

unsigned writer_count_following(const Writer *writer, int64_t now_ms); /* omits silent feeds */

bool writer_has_feed(const Writer *writer, uint64_t disk);
bool writer_may_list(const Writer *writer, uint64_t disk);

/* Returns how long the replica on `disk` has owed a receipt without progress; 0 if it owes none. */
int64_t writer_get_silence_ms(const Writer *writer, uint64_t disk, int64_t now_ms);

/* Returns a required disk that is silent or has no complete copy yet, or 0 if there is none. */
uint64_t writer_get_obstacle(const Writer *writer, int64_t now_ms);
