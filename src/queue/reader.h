/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reader.h - reads the deliveries that a queue had at one moment, and leaves them there
 *
 * It keeps each segment until it has read it, so the queue may go on, move or end meanwhile.
 *
 * Threads: the worker of the queue's owner; queue_reader_free() on any.
 */
#pragma once

#include "queue/owner.h"

typedef struct QueueReader QueueReader;

typedef enum {
	READ_FROM_MEMORY, /* after these two the caller clears the delivery */
	READ_FROM_SEGMENT,
	READ_WAITS, /* for a segment: ask again in a later turn */
	READ_ENDED,
	READ_FAILED,
} ReadResult;

QueueReader *queue_reader_new(const Queue *queue, uint64_t most); /* of the first deliveries */
ReadResult   queue_reader_next(QueueReader *reader, Delivery *delivery);
const char  *queue_reader_get_failure(const QueueReader *reader); /* for an operator */
void         queue_reader_free(QueueReader *reader);
