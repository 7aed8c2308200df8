/* SPDX-License-Identifier: Apache-2.0 */
/* message.c - a message on its way through a bridge */
#include "common/message.h"

#include <string.h>

#include <vibemq/hash.h>
#include <vibemq/message.h>

Message
message_from_publish(const MqttPublish *publish)
{
	bool     expires = mqtt_has(&publish->properties, MQTT_PROP_MESSAGE_EXPIRY);
	uint32_t expiry_s = MIN(publish->properties.expiry_s, VMQ_NO_EXPIRY - 1);

	return (Message){.topic = publish->topic,
	                 .payload = publish->payload,
	                 .properties = publish->properties.raw,
	                 .expiry_s = expires ? expiry_s : VMQ_NO_EXPIRY,
	                 .has_longest_expiry =
	                         expires && publish->properties.expiry_s == UINT32_MAX,
	                 .packet_id = publish->packet_id,
	                 .qos = publish->qos,
	                 .retain = publish->retain,
	                 .dup = publish->dup};
}

size_t
message_size(const Message *message)
{
	return sizeof(*message) + message->topic.size + message->payload.size +
	       message->properties.size + (message->key != NULL ? strlen(message->key) + 1 : 0);
}

/* Copies the bytes to `at`, and returns their end. */
static uint8_t *
move_bytes(VmqBytes *bytes, uint8_t *at)
{
	if (bytes->size > 0)
		memcpy(at, bytes->data, bytes->size);
	bytes->data = at;
	return at + bytes->size;
}

Message *
message_copy(const Message *message)
{
	Message *copy = g_malloc(message_size(message));
	uint8_t *at = (uint8_t *) (copy + 1);

	*copy = *message;
	at = move_bytes(&copy->topic, at);
	at = move_bytes(&copy->payload, at);
	at = move_bytes(&copy->properties, at);
	if (message->key != NULL)
		copy->key = memcpy(at, message->key, strlen(message->key) + 1);
	return copy;
}

Digest
message_digest(VmqBytes bytes)
{
	if (bytes.size == 0)
		return 0;

	g_autoptr(GBytes) wrapped = g_bytes_new_static(bytes.data, bytes.size);

	return (uint64_t) bytes.size << 32 | vmq_bytes_hash(wrapped);
}

#define MAX_LENGTH_BYTES 4

MqttDecodeStatus
message_salvage(VmqBytes bytes, Message *message, size_t *used)
{
	size_t at = 1, size = 0;

	do {
		if (at > MAX_LENGTH_BYTES)
			return MQTT_BAD;
		if (at >= bytes.size)
			return MQTT_NEED_MORE;
		size |= (size_t) (bytes.data[at] & 0x7F) << 7 * (at - 1);
	} while (bytes.data[at++] & 0x80);
	if (MIN(size, 2) > bytes.size - at)
		return MQTT_NEED_MORE;

	const uint8_t *body = bytes.data + at;
	uint8_t        qos = bytes.data[0] >> 1 & 3;
	size_t         id_at = size >= 2 ? 2 + ((size_t) body[0] << 8 | body[1]) : 2;

	if (qos > 2 || size < id_at + (qos > 0 ? 2 : 0))
		return MQTT_BAD;
	if (id_at + (qos > 0 ? 2 : 0) > bytes.size - at)
		return MQTT_NEED_MORE;
	*message = (Message){.topic = {body + 2, id_at - 2},
	                     .expiry_s = VMQ_NO_EXPIRY,
	                     .qos = qos,
	                     .retain = bytes.data[0] & 1,
	                     .dup = bytes.data[0] & 8};
	if (qos > 0)
		message->packet_id = (uint16_t) (body[id_at] << 8 | body[id_at + 1]);
	*used = at + size;
	return qos > 0 && message->packet_id == 0 ? MQTT_BAD : MQTT_DECODED;
}

Digest
message_digest_properties(const Message *message)
{
	Buf    scratch = {0};
	Digest digest = message_digest(mqtt_properties_forwardable(message->properties, &scratch));

	buf_free(&scratch);
	return digest;
}
