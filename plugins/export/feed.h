/* SPDX-License-Identifier: Apache-2.0 */
/*
 * feed.h - the client that reads the queue of an export
 *
 * It is connected to this broker while the cluster chooses this node, and its session moves with it.
 * What it has not acknowledged comes again with the next connection, here or at another node.
 *
 * Threads: control.
 */
#pragma once

#include "item.h"
#include "startup.h"

typedef struct Feed Feed;

typedef struct {
	void (*on_item)(void *data, Item *item); /* takes it */
	void (*on_read)(void *data);             /* no further item has come yet */

	/* Its items can no longer be acknowledged. `why` is NULL if nothing has failed. */
	void (*on_lost)(void *data, const char *why);
} FeedEvents;

/* At most `window` items are not acknowledged. */
Feed *feed_new(const char *name, uint16_t window, const FeedEvents *events, void *data);
void  feed_free(Feed *feed); /* the session stays */

/* Its items can no longer be acknowledged, and come again; on_lost is not called. */
void feed_resize(Feed *feed, uint16_t window);

/* Connects at once if this node is chosen. */
void feed_check(Feed *feed);

void     feed_acknowledge(Feed *feed, const Item *item);
Queueing feed_get_queueing(const Feed *feed);
