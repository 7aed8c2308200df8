/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h - deliveries that wait for a client, or for a member of a shared group
 *
 *	taken <- front <- ahead <- segment, segment, ... <- tail <- added
 *
 * The segments are files, and the other three parts are in memory (resident.h). When its memory is needed
 * (cache.h), the tail is *sealed* as one more segment. When the first segment is needed, its next block is read,
 * and is then *ahead* of the segments (unsealing.h). A *place* counts deliveries from 0, through all parts.
 * The *front* has jobs that members have returned, and deliveries that overtake while the journal is stalled.
 *
 * Each function here does all that has to follow its change: the journal's records, the totals, and sealing. Each
 * lost delivery is counted, and reported to the owner (owner.h), except those that the owner gives up: with
 * fit(), queue_end() or queue_free(). Limits are the owner's business.
 *
 * Owner:   one session.        Threads: its worker.
 * Memory:  a Delivery that is passed by value changes its owner. A pointer to one is valid until the next change.
 */
#pragma once

#include "journal/image.h"
#include "queue/owner.h"

/* ---- questions ---- */

static inline bool
queue_is_empty(const Queue *queue)
{
	return queue->state == NULL;
}

typedef struct {
	uint64_t n, bytes; /* as delivery_bytes() */
} QueueSize;

QueueSize queue_size(const Queue *queue);
QueueSize queue_size_in_memory(const Queue *queue);
uint32_t  queue_count_qos(const Queue *queue, uint8_t qos); /* in memory */
bool      queue_has_qos0(const Queue *queue);               /* anywhere */
bool      queue_has_segments(const Queue *queue);
int64_t   queue_get_oldest_s(const Queue *queue); /* the age of its first delivery */

/* Also of one in flight. `since_s` is when its session got it, as Delivery.queued_s. */
int64_t delivery_get_age_s(const Delivery *delivery, uint32_t since_s);

typedef struct {
	QueueSize   all, merged; /* see SEGMENTS_MERGED */
	uint64_t    first_bytes; /* of the oldest segment */
	const char *obstacle;    /* why that cannot be read, for an operator; NULL: it can */
} QueueSegments;

QueueSegments queue_inspect_segments(const Queue *queue);

/* A broadcast is a message that many queues wait for (sharing.h). */
bool     delivery_is_broadcast(const Delivery *delivery);
uint64_t queue_get_broadcast_bytes(const Queue *queue); /* in memory and in segments */
uint32_t queue_count_small_files(const Queue *queue);   /* that no other queue has */

/* Renews the last two, in one step for each segment. Returns the queue's share of its broadcasts. */
uint64_t queue_measure_broadcasts(Queue *queue, uint64_t *n_steps);

const Delivery *queue_peek(const Queue *queue, uint64_t place); /* NULL: none, or in a segment */
const Delivery *queue_peek_in_memory(const Queue *queue, uint32_t i); /* NULL behind the last */

/* ---- adding and taking ---- */

typedef enum {
	QUEUE_BACK,     /* of the tail; with `is_ahead`, of that part */
	QUEUE_RESTORED, /* the same during the start, when nothing can be sealed */
	QUEUE_RETURNED, /* before all others but those that were returned earlier */
} QueueEntrance;

void queue_add(Queue *queue, Delivery delivery, QueueEntrance entrance);
void
queue_close_front(Queue *queue); /* what is returned from now on comes before all that it has */

/* Begins to read the next block, if there are segments; on_change() follows. */
void queue_fetch(Queue *queue);
void queue_stop_fetching(Queue *queue); /* frees what was read ahead */

/*
 * Takes the first delivery, which is in memory. The journal keeps it for the owner, who writes that it was sent,
 * or drops it. `is_unchecked` is set if the owner has to check its rights first: after a segment, or a recheck.
 */
void queue_take(Queue *queue, Delivery *delivery, bool *is_unchecked);
void queue_recheck_all(Queue *queue); /* the owner's rights may have changed */

/* Takes a delivery in memory that goes elsewhere. The journal forgets it. */
Delivery queue_remove(Queue *queue, uint64_t place);

/*
 * The same for all in memory that pass `test`, or all if that is NULL. `test` may change the marks of a delivery,
 * but not the queue. Afterwards `take` gets them in their order, and may change the queue but not end its owner.
 */
void queue_extract(Queue *queue, bool (*test)(void *data, Delivery *delivery),
                   void (*take)(void *data, Delivery delivery), void *data);

/* Moves the deliveries with at most this QoS to the front. The queue must have deliveries, and no segments. */
void queue_put_first(Queue *queue, uint8_t qos);
void queue_set_passed(Queue *queue, uint32_t i, bool is_passed); /* as queue_peek_in_memory() */

/* ---- losses ---- */

typedef enum {
	QUEUE_OLDEST,
	QUEUE_NEWEST,
	QUEUE_NEWEST_IN_MEMORY,
	QUEUE_OLDEST_SEGMENT,
	QUEUE_NEWEST_SEGMENT,
	QUEUE_EVERYTHING,
} QueueVictim;

/* Returns what is lost, which may be nothing. One delivery of a segment counts with the average of its bytes. */
QueueSize queue_drop(Queue *queue, QueueVictim victim, DropReason reason);
void      queue_drop_at(Queue *queue, uint64_t place, DropReason reason);   /* in memory */
void      queue_refuse(Queue *queue, Delivery delivery, DropReason reason); /* it is not queued */

/* ---- segments ---- */

bool queue_can_seal(const Queue *queue);
bool queue_is_sealing(const Queue *queue); /* a segment is being written, or waits for that */
void queue_seal_if_due(Queue *queue);      /* after the start, and when memory is needed */

typedef enum {
	SEGMENTS_RESTORED, /* this journal has them */
	SEGMENTS_MOVED,
	SEGMENTS_MERGED, /* they have moved, and were made for another queue of the same name */
} SegmentsOrigin;

/* Appends those of a stored session, except the ones that the queue has. */
void queue_add_segments(Queue *queue, const ImageSession *stored, SegmentsOrigin origin);

/* ---- the owner's life ---- */

void queue_write_segments(Queue *queue); /* it has become durable */
void queue_write_all(Queue *queue);      /* again, for a compaction or a move */

/* Another node has the deliveries now. The names of the segments stay until queue_end(). */
void queue_leave(Queue *queue);

/* Empties the queue, and releases its segments. The owner then writes the end of the session. */
void queue_end(Queue *queue);
void queue_free(Queue *queue); /* the journal and the segments stay as they are */

void queues_stop_worker(void); /* all its queues have been freed */
