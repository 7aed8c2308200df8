/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealed.h - the part of a session's queue that is in segments
 *
 *	to the client <- deliveries with `is_ahead` <- segment, segment, ... <- the other deliveries
 *
 * Session.queue has both kinds of deliveries. When the others have grown to some MiB, they become the last
 * segment (sealing.h). When none is ahead, the next block of the first segment is taken into the queue
 * (unsealing.h). Each change here is written into the journal.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

#include <vibemq/segment.h>

/* One segment of a queue, without what has been taken from it. */
typedef struct {
	VmqSegmentName name;
	uint32_t       offset;    /* of the next block */
	uint32_t       n_skipped; /* deliveries from there on that left the queue during the seal */
	uint32_t       n;
	uint64_t       bytes; /* as delivery_bytes() */

	/* Like the times in the file, these are readings of the wall clock that sealed it. */
	int64_t oldest_ms;  /* when the journal got its first message */
	int64_t expires_ms; /* when all have expired; 0: never */
	int64_t shift_ms;   /* makes them steady times of this process (journal/steady.h) */

	bool has_qos0;
	bool is_private; /* see VmqSegmentOps */
	bool is_merged;  /* MERGE_SUBSCRIBED applies to its messages; of a keeper: from another node */
} Segment;

uint64_t sealed_count(const Session *session); /* deliveries */
uint64_t sealed_bytes(const Session *session);
void     sealed_measure_merged(const Session *session, uint64_t *n, uint64_t *bytes);

/* Of Segment, the oldest first; NULL: there are none. */
const GList *sealed_list(const Session *session);

/* Why the first segment cannot be read, for an operator; NULL: nothing is wrong. */
const char *sealed_get_obstacle(const Session *session);
void        sealed_set_obstacle(Session *session, const char *why);

/* Appends a copy, unless the queue has this name. */
void sealed_add(Session *session, const Segment *segment);

/* Appends those of a session in the journal, or of one that comes from another node. */
void sealed_restore(Session *session, const ImageSession *stored);
void sealed_take_over(Session *session, const ImageSession *stored);

/* This is what is left of the first segment. It ends if that is nothing. */
void sealed_advance(Session *session, const Segment *rest);

/* These return the number of deliveries that are lost, which the caller counts and logs. */
uint64_t sealed_drop_oldest(Session *session); /* one segment */
uint64_t sealed_drop_newest(Session *session);
uint64_t sealed_drop_all(Session *session);

/* Drops one delivery unread. Returns its bytes, which are taken to be the average of its segment. */
uint64_t sealed_drop_one(Session *session, bool is_oldest);

void sealed_write_all(Session *session);

/* The session has left. It keeps the names until it is forgotten, when the other journal has them. */
void sealed_leave(Session *session);

void sealed_free(Session *session); /* the segments stay in use */

/* A delivery from block_next(). `group` is the number of the keeper's group, or 0. */
Delivery sealed_make_delivery(const Segment *segment, Record message, const Record *receiver,
                              uint32_t group);
