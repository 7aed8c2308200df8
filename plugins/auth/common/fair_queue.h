/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fair_queue.h - a queue in which keys take turns
 *
 * Items have a key, such as the address that sent them. Each key has a first-in, first-out queue of its
 * own, and fair_queue_pop() takes one item of each key in turn (round robin). So a key with a thousand
 * items delays only its own items.
 *
 * Memory: the caller owns the items, which it embeds in its own structures.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>

typedef struct FairQueue FairQueue;

/* Zero-initialised, it is in no queue. */
typedef struct {
	GList            link; /* its data is the owner */
	struct KeyQueue *in;   /* NULL: it is in no queue */
	size_t           bytes; /* the caller may set them while it is in no queue */
} FairItem;

FairQueue *fair_queue_new(void);
void       fair_queue_free(FairQueue *queue); /* which must be empty */

/* Appends the item; false if the key has `max` items already. */
bool fair_queue_push(FairQueue *queue, const char *key, unsigned max, FairItem *item, void *owner);

void *fair_queue_pop(FairQueue *queue); /* the owner of the item; NULL: the queue is empty */
bool  fair_queue_remove(FairQueue *queue, FairItem *item); /* false: it was in no queue */

bool fair_queue_is_empty(const FairQueue *queue);

/* The sum of the bytes of this key's items. */
size_t fair_queue_get_bytes(const FairQueue *queue, const char *key);

/* At most so many of the present items would be taken before a new one of this key. */
unsigned fair_queue_count_before(const FairQueue *queue, const char *key);
