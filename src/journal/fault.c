/* SPDX-License-Identifier: Apache-2.0 */
/* fault.c - what is wrong with a record that could be decoded */
#include "journal/record.h"

#include "mqtt/packet.h"
#include "mqtt/topic.h"

#include <vibemq/registry.h>
#include <vibemq/segment.h>

#define MAX_ID MQTT_MAX_REMAINING /* of a Subscription Identifier (3.8.2.1.2) */

/* Topics of plugins begin like this, so that no client can publish to them. */
static bool
is_private(VmqBytes topic)
{
	return topic.data[0] == '#' && topic.size <= MQTT_MAX_STRING;
}

/* Subscribers get the properties as they are. */
static bool
has_valid_properties(const Record *record)
{
	MqttProperties properties;

	return record->properties.size <= MQTT_MAX_REMAINING &&
	       mqtt_properties_read(record->properties, MQTT_PUBLISH, &properties) ==
	               VMQ_REASON_SUCCESS &&
	       (properties.present & ~MQTT_PROPS_FORWARDED) == 0;
}

/* A member of a shared group has one subscription at most. */
static bool
has_valid_ids(const Record *record)
{
	size_t n = record->ids.size / sizeof(uint32_t);

	if (record->ids.size % sizeof(uint32_t) != 0 ||
	    n > (record->flags & RECORD_SHARED ? 1 : UINT16_MAX))
		return false;
	for (size_t i = 0; i < n; i++) {
		uint32_t id;

		memcpy(&id, record->ids.data + i * sizeof(id), sizeof(id));
		if (GUINT32_FROM_LE(id) > MAX_ID)
			return false;
	}
	return true;
}

static bool
is_text(VmqBytes text, size_t max_size)
{
	return text.size == 0 || (text.size <= max_size &&
	                          g_utf8_validate_len((const char *) text.data, text.size, NULL));
}

/* What the record is about. */
static const char *
find_missing(const Record *record)
{
	switch ((unsigned) record->type) {
	case RECORD_SESSION:
		return record->session != 0 && record->client_id.data != NULL
		               ? NULL
		               : "session or client_id is missing";
	case RECORD_MESSAGE:
		return record->topic.size > 0 ? NULL : "topic is missing";
	case RECORD_SUBSCRIBE:
	case RECORD_UNSUBSCRIBE:
	case RECORD_PROGRESS:
		return record->filter.data != NULL ? NULL : "filter is missing";
	case RECORD_ENTRY:
		return record->key.size > 0 && is_text(record->key, VMQ_REGISTRY_MAX_KEY) &&
		                       is_text(record->payload, VMQ_REGISTRY_MAX_VALUE)
		               ? NULL
		               : "key is missing, or key or payload is not a short text";
	case RECORD_INCOMING:
		return record->packet_id > 0 ? NULL : "packet_id is missing";
	case RECORD_SEGMENT:
		return record->key.size == sizeof(VmqSegmentName) &&
		                       MAX(record->count, record->offset) <= UINT32_MAX
		               ? NULL
		               : "key is not the name of a segment, or count or offset is too large";
	default:
		return NULL;
	}
}

const char *
record_find_fault(const Record *record)
{
	if (record->pinned > UINT32_MAX)
		return "pinned is too large";
	if (record->qos > 2)
		return "qos is more than 2";
	if (MAX(record->interval_s, record->delay_s) > UINT32_MAX)
		return "interval_s or delay_s has more than 32 bits";
	if (record->id > MAX_ID || !has_valid_ids(record))
		return "id or ids are not valid";
	if (record->type == RECORD_INCOMING && record->packet_id > UINT16_MAX)
		return "packet_id is more than 65535";
	if (record->topic.size > 0 && !is_private(record->topic) &&
	    !mqtt_topic_is_valid(record->topic))
		return "topic is not valid";
	if (record->filter.data != NULL && !mqtt_filter_is_valid(record->filter))
		return "filter is not valid";
	if (MAX(record->client_id.size, record->username.size) > MQTT_MAX_STRING ||
	    record->origin.size >= MQTT_MAX_STRING)
		return "client_id, username or origin is too long";
	if (!has_valid_properties(record))
		return "properties are not valid";
	return find_missing(record);
}
