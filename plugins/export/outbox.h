/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outbox.h - publishes the outputs of an export whose target is `republish`
 *
 * It publishes them in order, through the connection that reads the export's queue (feed.h). An item
 * is settled by the PUBACK of its output, which says that the broker has stored that message. So
 * after a crash an output can come twice, but is not lost.
 *
 * Threads: the control thread.
 */
#pragma once

#include "feed.h"

typedef struct Outbox Outbox;

typedef struct {
	/* The callee takes the item, which has FATE_TAKEN, FATE_REFUSED or FATE_EXPIRED. */
	void (*on_settled)(void *data, Item *item);

	/* The broker has no room at present. The outbox pauses, and then tries again. */
	void (*on_paused)(void *data, const char *why);
} OutboxEvents;

/* The feed must outlive the outbox. */
Outbox *outbox_new(Feed *feed, const OutboxEvents *events, void *data);
void    outbox_free(Outbox *outbox); /* It frees the items, too. */

/* Takes ownership of an open item that has an output. outbox_send() publishes it. */
void outbox_add(Outbox *outbox, Item *item);

/* Refuses an open item whose output exceeds a limit of the broker. The outbox calls this itself. */
void outbox_check(Item *item);

/* Publishes as many items as the connection takes now. */
void outbox_send(Outbox *outbox);

void outbox_take_puback(Outbox *outbox, const MqttAck *ack);

/* Makes the outbox publish nothing more. It still settles the items that it has published. */
void outbox_close(Outbox *outbox);

bool outbox_awaits_pubacks(const Outbox *outbox);

/* Returns whether the broker has refused the last attempt for lack of room. */
bool outbox_is_blocked(const Outbox *outbox);

/* Returns the arrival time of its oldest item, or INT64_MAX if it is empty. */
int64_t outbox_get_oldest_ms(const Outbox *outbox);
