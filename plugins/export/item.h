/* SPDX-License-Identifier: Apache-2.0 */
/*
 * item.h - a message on its way from the queue to the target
 *
 * Threads: one at a time.
 */
#pragma once

#include "mqtt/packet.h"
#include "payload.h"

#include <internal/tap.h>

/* The values that an item's row or line lacks. */
typedef struct {
	unsigned    n;
	const char *what; /* the column or the reason of one of them; static or interned */
} Unfit;

/* A driver changes FATE_OPEN into one of the others, and then the message leaves the queue. */
typedef enum { FATE_OPEN, FATE_TAKEN, FATE_REFUSED } Fate;

typedef struct {
	Fate     fate;
	char    *refusal;  /* with FATE_REFUSED: why the target will never take it */
	char    *censored; /* the same for the log; NULL: `refusal` quotes nothing */
	uint16_t packet_id;
	uint8_t  qos;
	bool     retain;
	bool     is_resent; /* it has been a dead letter */
	char     id[VMQ_TAP_ID_SIZE + 1];
	uint64_t label_ns, label_clock; /* its arrival, and how the clock was set then */
	uint64_t time_ns;    /* its arrival, by the clock as it was set at the last attempt */
	int64_t  arrived_ms; /* the same by the monotonic clock, once the sender has it */
	bool     lacks_time; /* at `time_member` */
	Unfit    unfit;
	VmqBytes topic, payload, properties, client_id, username, address, node;
	uint8_t  bytes[]; /* of all those */
} Item;

/* A column, a tag, or `time_member`. */
typedef struct {
	char       *name;
	const char *type;  /* in SQL; interned */
	unsigned    level; /* of the topic, from 1 on; 0: `path` leads to a value of the payload */
	char       *path;  /* NULL: the whole payload */
} Pick;

/* Reads a copy of <vibemq/tap.h>. Anything else gives an item that is refused already. */
Item *item_new(const MqttPublish *publish);
void  item_free(void *data);

void item_refuse(Item *item, const char *why);

/* Messages with the same key keep their order. Those of the broker itself have no client. */
VmqBytes item_get_key(const Item *item, bool by_topic);
unsigned item_hash_key(const Item *item, bool by_topic);

/* Reads the payload for a row or a line, whose unfit values are then counted anew. */
Payload item_read_payload(Item *item);
void    item_note_unfit(Item *item, const char *what);

/* The text that `pick` names; data NULL: there is none. */
VmqBytes item_pick(const Item *item, const Payload *payload, const Pick *pick, GString *scratch);

/* A time in its payload; 0: it is none, or is too far ahead of the arrival. */
uint64_t item_read_time_ns(const Item *item, VmqBytes text);

/* The time for the target: that which `time` names, or else that of the arrival. Sets `lacks_time`. */
uint64_t item_get_time_ns(Item *item, const Pick *time);

/* Appends the object that webhooks and Kafka get. */
void item_append_event(Item *item, const Pick *time, GString *out);
