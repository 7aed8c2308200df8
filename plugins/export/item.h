/* SPDX-License-Identifier: Apache-2.0 */
/*
 * item.h - a message on its way from the queue to the target
 *
 * Threads: one at a time.
 */
#pragma once

#include "json.h"
#include "mqtt/packet.h"

#include <vibemq/tap.h>

/* A driver changes FATE_OPEN into one of the others, and then the message leaves the queue. */
typedef enum { FATE_OPEN, FATE_TAKEN, FATE_REFUSED } Fate;

/* See batch.c. */
typedef struct {
	unsigned n_failures, n_strikes;
	bool     was_repeated, is_overtaken;
} Suspicion;

typedef struct {
	Fate      fate;
	char     *refusal;  /* with FATE_REFUSED: why the target will never take it */
	char     *censored; /* the same for the log; NULL: `refusal` quotes nothing */
	Suspicion suspicion;
	bool      omits_typed; /* PostgreSQL has refused a value of `columns` */
	uint16_t  packet_id;
	uint8_t   qos;
	bool      retain;
	char      id[VMQ_TAP_ID_SIZE + 1];
	uint64_t  time_ns;
	VmqBytes  topic, payload, properties, client_id, username, address, node;
	uint8_t   bytes[]; /* of all those */
} Item;

/* A column or a tag. */
typedef struct {
	char       *name;
	const char *type;  /* in SQL; interned */
	unsigned    level; /* of the topic, from 1 on; 0: `path` leads to a value of the payload */
	char      **path;
} Pick;

/* Reads a copy of <vibemq/tap.h>. Anything else gives an item that is refused already. */
Item *item_new(const MqttPublish *publish);
void  item_free(void *data);

void item_refuse(Item *item, const char *why);

/* Messages with the same key keep their order. Those of the broker itself have no client. */
VmqBytes item_get_key(const Item *item, bool by_topic);
unsigned item_hash_key(const Item *item, bool by_topic);

/* The text that `pick` names; data NULL: there is none. `json` is payload_as_json(). */
VmqBytes item_pick(const Item *item, VmqBytes json, const Pick *pick, GString *scratch);

/* Appends the object that webhooks and Kafka get. */
void item_append_event(const Item *item, GString *out);
