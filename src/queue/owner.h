/* SPDX-License-Identifier: Apache-2.0 */
/*
 * owner.h - what a queue needs from the session in which it is embedded
 *
 * Threads: the worker of the owner. No callback may change the queue.
 */
#pragma once

#include "core/core.h"
#include "queue/delivery.h"

#include <vibemq/metrics.h>

/* A queue with less in memory is not sealed. */
#define QUEUE_SEAL_LEAST_BYTES UINT64_C(4096)

typedef struct QueueOps QueueOps;

/* The owner sets `ops`, and must not move in memory. */
typedef struct {
	struct QueueState *state; /* private to src/queue; NULL while the queue is empty */
	const QueueOps    *ops;
} Queue;

typedef struct {
	VmqAddr     addr;
	const char *name;
	uint32_t    group; /* the shared group whose queue this is; 0: it is a client's */
	uint64_t   *unit;  /* is set to the journal's unit when the queue writes a record */

	bool is_durable;   /* the journal has the queue */
	bool may_seal;     /* the queue outlives connections, so it may have segments */
	bool is_consumed;  /* somebody may be taking deliveries */
	bool is_arriving;  /* from another node */
	bool is_undecided; /* that move was interrupted by a restart, and has not gone on yet */
	bool has_left;     /* for another node, which has the segments now */
	bool never_moves;  /* so even a process that only passes segments on has to read these */
} QueueOwner;

typedef struct {
	const char *name; /* a static text for operators, such as the name of a limit */
	VmqCounter  counter;
} DropReason;

#define DROP_EXPIRED ((DropReason){"it had expired", core.counters.dropped_expired})

typedef struct {
	DropReason    reason;
	uint64_t      n;
	uint64_t      place; /* of the first one; QUEUE_NOWHERE: see queue_refuse() */
	const VmqMsg *msg;   /* NULL: there are several, or it was in a segment */
} QueueLoss;

#define QUEUE_NOWHERE UINT64_MAX

struct QueueOps {
	QueueOwner (*describe)(const Queue *queue);
	Queue *(*find)(VmqAddr addr); /* when a read or a write ends; NULL: the owner has gone */

	/* After a change of the segments, and after queue_drop(). Another delivery may be the next now. */
	void (*on_change)(Queue *queue);
	void (*on_lost)(Queue *queue, const QueueLoss *loss); /* the counter has it already */

	/* Applies the owner's subscriptions to a delivery of SEGMENTS_MERGED. False: none matches, and it is freed. */
	bool (*fit)(Queue *queue, Delivery *delivery);

	/* May replace the message, which other queues read from the same segment, with theirs. May be NULL. */
	void (*share)(Queue *queue, Delivery *delivery);
};
