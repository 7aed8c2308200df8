/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gate_queue.h - the order in which waiting messages get their turn
 *
 * Sizes between two powers of two are a *class*, and all classes get equally many bytes. So a report does not
 * wait behind a thousand pictures, although its client may send more than each camera is able to.
 *
 * Within a class, the clients get equally many bytes, and one that has sent nothing lately goes first. This
 * is start-time fair queueing: each class has a virtual clock, which counts the bytes of one busy client.
 *
 * Pure.        Threads: one at a time.
 */
#pragma once

#include <vibemq/types.h>

#define GATE_QUEUE_CLASSES 32

/* Of one client. It begins with all fields 0. */
typedef struct {
	GSequenceIter *place; /* NULL: it is not queued */
	int64_t        start; /* of its latest message, by the clock of its class */
	uint64_t       serial;
	uint32_t       size; /* of that message; 0: there was none */
} GateEntry;

typedef struct {
	GSequence *entries; /* NULL: there never were any */
	int64_t    clock;
	uint64_t   served; /* bytes; an idle class does not stay behind the others */
} GateClass;

/* It begins with all fields 0, and lasts as long as the process. */
typedef struct {
	GateClass classes[GATE_QUEUE_CLASSES];
	uint64_t  served; /* of the class that had the last turn */
	uint64_t  last_serial;
	unsigned  length;
} GateQueue;

void gate_queue_add(GateQueue *queue, GateEntry *entry, uint32_t size);
void gate_queue_put_back(GateQueue *queue,
                         GateEntry *entry); /* the same message, at its former place */

/* Who is next among the classes that have only sizes below `limit`; NULL: nobody. */
GateEntry *gate_queue_peek(const GateQueue *queue, uint32_t limit);

/* Removes an entry that has had its turn for so many bytes; 0: it leaves without one. */
void gate_queue_remove(GateQueue *queue, GateEntry *entry, uint32_t n_bytes);
