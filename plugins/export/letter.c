/* SPDX-License-Identifier: Apache-2.0 */
/* letter.c - a refused item as a dead letter */
#include "letter.h"

#include <internal/dead_letters.h>

bool
letter_keep(const Settings *settings, const Item *item)
{
	g_autofree char *owner = g_strconcat(VMQ_TAP_PREFIX, settings->name, NULL);

	return vmq_dead_letters_keep(&(VmqDeadLetter){
		.owner = owner,
		.topic = vmq_bytes(owner),
		.properties = {item->bytes, (size_t) (item->payload.data - item->bytes)},
		.payload = item->payload,
		.qos = 1,
		.reason = item->refusal,
		.censored = item->censored,
		.expiry_s = settings->dead_letter_expiry_s,
	});
}

uint64_t
letters_count(const Settings *settings)
{
	g_autofree char *owner = g_strconcat(VMQ_TAP_PREFIX, settings->name, NULL);

	return vmq_dead_letters_count(owner);
}

void
letter_publish(VmqHost *host, const Settings *settings, Item *item)
{
	g_autoptr(GString) event = g_string_new("{\"export\":");
	VmqDraft draft = {.topic = vmq_bytes(settings->dead_letter_topic),
	                  .expiry_s = VMQ_NO_EXPIRY,
	                  .qos = 1};
	Buf      properties = {0};

	json_quote(event, vmq_bytes(settings->name), 0);
	g_string_append(event, ",\"reason\":");
	json_quote(event, vmq_bytes(item->refusal), 0);
	g_string_append(event, ",\"message\":");
	item_append_event(item, &settings->time, event);
	g_string_append_c(event, '}');
	mqtt_property_append_user(&properties, vmq_bytes("export"), vmq_bytes(settings->name));
	draft.payload = text_of(event);
	draft.properties = buf_bytes(&properties);
	if (event->len < MQTT_MAX_REMAINING / 2)
		vmq_publish(host, &draft);
	buf_free(&properties);
}

bool
letter_is_of(const Settings *settings, const Item *item)
{
	return item->client_id.size == 0 && text_equals(item->topic, settings->dead_letter_topic);
}
