/* SPDX-License-Identifier: Apache-2.0 */
/*
 * feed.h - the internal MQTT client that reads the queue of an export
 *
 * The cluster chooses one node to run each export. Only the feed of that node is connected, and the
 * session that holds the queue moves there. Messages that the feed has not acknowledged are
 * delivered again on the next connection, on this node or another.
 *
 * Threads: the control thread.
 */
#pragma once

#include "common/item.h"
#include "mqtt/encode.h"
#include "startup.h"

typedef struct Feed Feed;

typedef struct {
	/* Called for each message. The callee takes ownership of the item. */
	void (*on_item)(void *data, Item *item);

	/* Called for the answer to each feed_publish() with QoS 1. */
	void (*on_puback)(void *data, const MqttAck *ack);

	/*
	 * Called when all packets that have arrived so far have been passed on, and when
	 * feed_has_room() may have become true.
	 */
	void (*on_read)(void *data);

	/*
	 * Called when the connection has ended, so that the items received on it can no longer be
	 * acknowledged. `why` is the error, or NULL after an orderly end.
	 */
	void (*on_lost)(void *data, const char *why);
} FeedEvents;

/*
 * Creates the feed of the export `name`. `window` is its Receive Maximum: the most items that may
 * be unacknowledged at a time.
 */
Feed *feed_new(const char *name, uint16_t window, const FeedEvents *events, void *data);

/* Disconnects and frees the feed. Its session remains in the broker. */
void feed_free(Feed *feed);

/*
 * Reconnects with a new Receive Maximum, without calling on_lost(). The caller must drop its
 * unacknowledged items, which are delivered again.
 */
void feed_resize(Feed *feed, uint16_t window);

/*
 * Connects if the cluster has chosen this node for the export, and disconnects if it has not. The
 * feed also does this periodically.
 */
void feed_check(Feed *feed);

/* Returns whether another message may be published while so many PUBACKs are due. */
bool feed_has_room(Feed *feed, unsigned n_unacknowledged);

/* Returns NULL, or else why the message was not published: the broker would close the connection. */
const char *feed_publish(Feed *feed, const MqttPublishHead *head);

void     feed_acknowledge(Feed *feed, const Item *item);
Queueing feed_get_queueing(const Feed *feed);
