/* SPDX-License-Identifier: Apache-2.0 */
/*
 * writer.h - sends a journal to its replicas, and says how much of it may be acknowledged
 *
 * The rules, on which it depends that nothing is lost:
 *
 *  - A position is *released* when every *required* copy has confirmed it, in a stream of this writer
 *    whose snapshot is complete. So a new writer renews all copies before it releases anything.
 *  - Required are the copies that the map lists, for as long as it does. No timeout changes that.
 *  - A copy is also required from before it is proposed, until a map of at least the proposal's
 *    version is known: a proposal without an answer may still succeed.
 *  - A copy may be proposed only if it has confirmed all that was released, and in the present epoch:
 *    a replica may delete a copy that a later epoch than its own leaves out.
 *
 * A *feed* is the stream for one disk. It is
 *
 *	DETACHED	while no process is known for the disk, or it lacks more than the backlog has
 *	COPYING		until the snapshot is complete, and the replica has nearly caught up
 *	FOLLOWING	from then on. It is waited for even if it is not required, until it is ended.
 *
 * Pure.        Owner: the agent, which decides which feeds there are.        Threads: one.
 * Memory: the units that a feed has not confirmed, up to max_backlog. A link that breaks thus costs
 *         no new snapshot, unless another replica gets a large one meanwhile.
 */
#pragma once

#include "replication/stream.h"
#include "store/map.h"

typedef struct Writer Writer;

typedef struct {
	/* False: the link is full or down; see writer_continue(). */
	bool (*send)(void *data, uint64_t process, const StreamPart *part);

	/* See AgentOps. */
	void (*snapshot)(void *data, uint64_t journal);
	void (*release)(void *data, uint64_t journal, uint64_t position);

	/* A feed begins anew, because it lacks more than max_backlog. */
	void (*on_overflow)(void *data, uint64_t disk);
} WriterOps;

typedef struct {
	int64_t  ack_timeout_ms;
	uint64_t max_backlog; /* bytes; 0: no limit */
} WriterConfig;

/* The journal is at position 0. */
Writer *writer_new(const MapJournal *entry, const WriterConfig *config, const WriterOps *ops,
                   void *data);
void    writer_free(Writer *writer); /* accepts NULL */

/* The entry in this version of the map, which still has this writer. */
void writer_set_entry(Writer *writer, const MapJournal *entry, uint64_t version, int64_t now_ms);

/* These copies are about to be proposed for this version of the map. See writer_may_list(). */
void writer_expect(Writer *writer, const MapCopies *copies, uint64_t version);

/* From now on there are feeds for the required disks and for these, and no others. */
void writer_set_feeds(Writer *writer, const MapCopies *wanted, int64_t now_ms);

/* The process that has a disk now; 0: none answers. Another one than before gets a new stream. */
typedef uint64_t (*WriterFindFunc)(void *data, uint64_t disk);

/* To be called after the two functions above, and several times in ack_timeout. */
void writer_tick(Writer *writer, WriterFindFunc find, void *data, int64_t now_ms);

/* Units that follow those of the last call, and the position behind them. Copies them. */
void writer_append(Writer *writer, VmqBytes units, uint64_t end, int64_t now_ms);

void writer_receive(Writer *writer, uint64_t process, const StreamReceipt *receipt, int64_t now_ms);

/* The link to a process has room again. */
void writer_continue(Writer *writer, uint64_t process);

/* All feeds begin anew. */
void writer_renew(Writer *writer, int64_t now_ms);

/*
 * What the slowest feed lacks that is not silent. While one is copying, only those count: a replica
 * that has just died must not delay its successor.
 */
uint64_t writer_get_lag(const Writer *writer, int64_t now_ms);

unsigned writer_count_following(const Writer *writer, int64_t now_ms); /* and not silent */

bool writer_has_feed(const Writer *writer, uint64_t disk);
bool writer_may_list(const Writer *writer, uint64_t disk);

/* For how long a disk has owed a receipt without getting further; 0: it owes none, or has no feed. */
int64_t writer_get_silence_ms(const Writer *writer, uint64_t disk, int64_t now_ms);

/* A required disk whose copy is not whole yet, or has been silent for ack_timeout; 0: none. */
uint64_t writer_get_obstacle(const Writer *writer, int64_t now_ms);
