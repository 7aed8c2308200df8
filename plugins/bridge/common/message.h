/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h - a message on its way through a bridge
 *
 * Threads: control.
 */
#pragma once

#include "mqtt/decode.h"

typedef struct {
	VmqBytes    topic, payload, properties;
	const char *key;      /* of a retained message: its topic at this broker; else NULL */
	uint64_t    stamp;    /* for its tag (tag.h), or from it; 0: it has none */
	uint32_t    expiry_s; /* or VMQ_NO_EXPIRY */
	uint16_t    packet_id;
	uint8_t     qos;
	bool        retain, dup;
	bool        has_longest_expiry; /* 0xFFFFFFFF, which is one more than `expiry_s` */
	bool        is_too_large;       /* It was not read, and `payload` is a placeholder. */

	/*
	 * The bridge has made it. Then no broker waits for an answer, the QoS is at most 1, and the
	 * topic is that of the broker which gets it.
	 */
	bool is_own;
} Message;

/* The result points into the same bytes. */
Message message_from_publish(const MqttPublish *publish);

/* One block of memory, for g_free(). */
Message *message_copy(const Message *message);
size_t   message_size(const Message *message);

/* Stands for a topic or a payload in comparisons. It is 0 only if there are no bytes. */
typedef uint64_t Digest;

Digest message_digest(VmqBytes bytes);
Digest message_digest_properties(const Message *message); /* those that subscribers get */

/*
 * `bytes` begin with a PUBLISH that the codec refuses. Finds what is needed to acknowledge it, and
 * its size, which may exceed that of `bytes`. Returns MQTT_BAD if even that is impossible.
 */
MqttDecodeStatus message_salvage(VmqBytes bytes, Message *message, size_t *used);
