/* SPDX-License-Identifier: Apache-2.0 */
/*
 * item.h - an *item* is a message on its way from an export's queue to the target system
 *
 * Threads: one at a time.
 */
#pragma once

#include "mqtt/packet.h"
#include "payload.h"

#include <internal/tap.h>

/* Counts the values of a message that the target cannot store, such as text for a number column. */
typedef struct {
	unsigned n;

	/* The column or the reason for the last such value. The string is static or interned. */
	const char *what;
} Unfit;

/*
 * An item is *open* until the target has accepted it (FATE_TAKEN) or it is given up as a dead
 * letter (FATE_REFUSED). In both cases the message then leaves the export's queue.
 */
typedef enum { FATE_OPEN, FATE_TAKEN, FATE_REFUSED } Fate;

typedef struct {
	Fate  fate;
	char *refusal; /* Why the item was refused; set with FATE_REFUSED. */

	/* A copy of `refusal` without payload data, or NULL if `refusal` is safe to log. */
	char *censored;

	uint16_t packet_id;
	uint8_t  qos;
	bool     retain;
	bool     is_resent; /* True for a dead letter that an operator has sent again. */
	char     id[VMQ_TAP_ID_SIZE + 1];

	/*
	 * The wall-clock time at which the broker received the message, and a value that tells how
	 * the clock was set then (<internal/tap.h>), so that a later jump can be corrected.
	 */
	uint64_t label_ns, label_clock;

	/* The arrival time, corrected before each attempt for jumps of the wall clock. */
	uint64_t time_ns;

	int64_t arrived_ms; /* The arrival time on the monotonic clock. sender.c sets it. */

	/* True if the payload has no usable timestamp where the option `time_member` points. */
	bool lacks_time;

	/* True if Kafka has refused the payload's timestamp, so that the record has the arrival time. */
	bool is_time_refused;

	Unfit    unfit;
	VmqBytes topic, payload, properties, client_id, username, address, node;
	uint8_t  bytes[]; /* The storage into which the VmqBytes members point. */
} Item;

/* Says which part of a message supplies an SQL column, an InfluxDB tag or the timestamp. */
typedef struct {
	char       *name;
	const char *type; /* The SQL type of the column, as an interned string. */

	/* The topic level with the value, counted from 1. If it is 0, `path` applies. */
	unsigned level;

	/* The path of the value in a JSON payload, or NULL for the whole payload. */
	char *path;
} Pick;

/*
 * Creates an item from a PUBLISH of the export's queue, whose first User Properties describe the
 * original message (<vibemq/tap.h>). If these are missing, the new item has FATE_REFUSED.
 */
Item *item_new(const MqttPublish *publish);
void  item_free(void *data);

void item_refuse(Item *item, const char *why);

/*
 * These functions return the item's ordering key, and a hash for it. Messages with the same key are
 * exported in order. The key is the publisher's client identifier. It is the topic if `by_topic` is
 * set, or if the broker itself has published the message.
 */
VmqBytes item_get_key(const Item *item, bool by_topic);
unsigned item_hash_key(const Item *item, bool by_topic);

/*
 * item_read_payload() parses the payload, and restarts the count in item->unfit, so that a retry
 * counts no value twice. item_note_unfit() adds one value to that count.
 */
Payload item_read_payload(Item *item);
void    item_note_unfit(Item *item, const char *what);

/*
 * Returns the topic level or payload value that `pick` selects, as text that may point into
 * `scratch`. If the message has no such value, `data` of the result is NULL.
 */
VmqBytes item_pick(const Item *item, const Payload *payload, const Pick *pick, GString *scratch);

/*
 * Parses `text`, a timestamp from the item's payload, into nanoseconds since 1970. Returns 0 if it
 * is invalid, or more than a day later than the item's arrival.
 */
uint64_t item_read_time_ns(const Item *item, VmqBytes text);

/*
 * Returns the timestamp to export: the one in the payload that `time` selects, or else the arrival
 * time. Sets item->lacks_time if `time` is configured but the payload has no usable timestamp.
 */
uint64_t item_get_time_ns(Item *item, const Pick *time);

/* Appends the message and its metadata as the JSON object that is sent to webhooks and Kafka. */
void item_append_event(Item *item, const Pick *time, GString *out);
