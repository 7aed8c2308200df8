/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sift.h - removes the messages with certain topics from queues, in memory and in segments
 *
 * A *segment* is an immutable file that holds a part of a long queue. Each one is read. If the
 * messages that stay follow each other, only the segment's record changes. Otherwise they are written
 * to a new file, which takes the place of the old one. The others keep their order, and each removed
 * message is reported as a loss (owner.h).
 *
 * A Sifter serves the queues of one worker. Those that share a file have it read once, and share the
 * new file. A Sift is its work on one queue, which may be sent, dropped or sealed between two steps.
 * It covers what the queue had at the first step, and perhaps some later messages.
 *
 * Threads: the worker of the queues; the functions that free, any thread.
 */
#pragma once

#include "queue/owner.h"

typedef struct Sifter Sifter;
typedef struct Sift   Sift;

/* For a dead letter of a bridge, also one that is being resent, the topic of the original counts. */
bool sift_matches(const char *filter, const VmqMsg *msg);

/* Without a `reason`, the messages are only counted. Copies both arguments. */
Sifter *sifter_new(const char *filter, const DropReason *reason);
void    sifter_free(Sifter *sifter); /* after its sifts */

Sift *sift_new(Sifter *sifter);
void  sift_free(Sift *sift);

typedef enum {
	SIFT_DONE,
	SIFT_MORE,
	SIFT_WAITS, /* for a disk: call again in a later turn */
} SiftResult;

/* Always takes the same queue. Adds about 1 to `*work` for each message that it has handled. */
SiftResult sift_step(Sift *sift, Queue *queue, uint64_t *work);

/*
 * For queues that only have to report their messages, and remember at most `cache_bytes` of those that plugins watch.
 * Use it only with sift_discard_shared().
 */
Sifter *sifter_new_for_outcomes(uint64_t cache_bytes);
void    sifter_forget_files(Sifter *sifter); /* for when plugins watch further topics */

/*
 * If the first segment is a file that other queues have, too, this removes messages from its beginning, and passes at
 * most `most` watched ones to QueueOps.on_outcome. That counts no loss. The queue must have segments, and nothing before them.
 *
 *	SIFT_WAITS   call again in a later turn
 *	SIFT_MORE    the whole segment is gone
 *	SIFT_DONE    the caller has to read the segment itself, as it is not shared, or is damaged
 */
SiftResult sift_discard_shared(Sift *sift, Queue *queue, uint32_t most);

uint64_t sift_count(const Sift *sift); /* the messages that have matched so far */

/* Says why a segment was left as it is, or returns NULL. The rest of the queue is sifted anyway. */
const char *sift_get_failure(const Sift *sift);
