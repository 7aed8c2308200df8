/* SPDX-License-Identifier: Apache-2.0 */
/*
 * on_publish.c - does what the payload says: "a=topic:x/y a=retain b=take" has two orders for the
 * instance with the label a, and one for b
 */
#include "tiny.h"

#include <stdlib.h>

#define PRINTABLE(bytes_) (int) (bytes_).size, (bytes_).size > 0 ? (const char *) (bytes_).data : ""

static void
say_properties(const Tiny *tiny, VmqBytes properties)
{
	g_autoptr(GString) text = g_string_new(NULL);
	VmqProperty one;
	VmqBytes    value;

	for (VmqBytes rest = properties; vmq_property_next(&rest, &one);)
		g_string_append_printf(text, "%d:%u:%.*s:%.*s ", (int) one.id, one.number,
		                       PRINTABLE(one.name), PRINTABLE(one.value));
	if (vmq_property_find(properties, VMQ_PROPERTY_CONTENT_TYPE, &one))
		g_string_append_printf(text, "type=%.*s ", PRINTABLE(one.value));
	if (vmq_property_find_user(properties, "unit", &value))
		g_string_append_printf(text, "unit=%.*s ", PRINTABLE(value));
	tiny_say(tiny, "properties", "%send", text->str);
}

static void *
kick_from_thread(void *client_id)
{
	vmq_client_kick(client_id, NULL, VMQ_KICK_WITH_WILL);
	return NULL;
}

static size_t
on_bytes(G_GNUC_UNUSED void *stream, VmqBytes bytes)
{
	return bytes.size;
}

static void
on_closed(void *stream, G_GNUC_UNUSED const char *why)
{
	vmq_stream_free(stream);
}

/* Connects as exports and bridges do, publishes to "inside", and disconnects. */
static void
publish_inside(const char *client_id)
{
	static const VmqStreamEvents events = {.on_bytes = on_bytes, .on_closed = on_closed};
	static const uint8_t rest[] = {0x30, 9, 0, 6, 'i', 'n', 's', 'i', 'd', 'e', 0, 0xe0, 0};

	uint8_t size = (uint8_t) strlen(client_id);
	uint8_t head[] = {0x10, (uint8_t) (13 + size), 0, 4, 'M', 'Q', 'T', 'T', 5, 2, 0, 0, 0, 0,
	                  size};
	VmqStream *stream = vmq_stream_connect_inside(&events, NULL, NULL);

	vmq_stream_set_events(stream, &events, stream);
	vmq_stream_write(stream, (VmqBytes){head, sizeof(head)});
	vmq_stream_write(stream, vmq_bytes(client_id));
	vmq_stream_write(stream, (VmqBytes){rest, sizeof(rest)});
}

static void
change(VmqPublish *publish, const char *order, char *value)
{
	g_autofree char *filler = g_strnfill(strtoul(value, NULL, 10), 'x');

	if (g_str_equal(order, "topic"))
		vmq_publish_set_topic(publish, vmq_bytes(value));
	if (g_str_equal(order, "payload"))
		vmq_publish_set_payload(publish, vmq_bytes(value));
	if (g_str_equal(order, "fill"))
		vmq_publish_set_payload(publish, vmq_bytes(filler));
	if (g_str_equal(order, "retain"))
		vmq_publish_set_retain(publish, !publish->draft->retain);
	if (g_str_equal(order, "expiry"))
		vmq_publish_set_expiry(publish, (uint32_t) strtoul(value, NULL, 10));
	if (g_str_equal(order, "user"))
		vmq_publish_add_user_property(publish, vmq_bytes("by"), vmq_bytes(value));
	if (g_str_equal(order, "long_user"))
		vmq_publish_add_user_property(publish, vmq_bytes("by"), vmq_bytes(filler));
	if (g_str_equal(order, "properties"))
		vmq_publish_set_properties(publish, vmq_bytes(value));
	if (g_str_equal(order, "qos"))
		((VmqDraft *) publish->draft)->qos ^= 1;
}

static VmqVerdict
obey(const Tiny *tiny, VmqPublish *publish, const char *order, char *value)
{
	const VmqClient *client = publish->client;

	change(publish, order, value);
	if (g_str_equal(order, "read"))
		say_properties(tiny, publish->draft->properties);
	if (g_str_equal(order, "publish"))
		tiny_publish(tiny, value, "from the plugin");
	if (g_str_equal(order, "inside"))
		publish_inside(value);
	if (g_str_equal(order, "subscribe"))
		vmq_subscribe(publish->draft->publisher, value, &(VmqGrant){0});
	if (g_str_equal(order, "kick"))
		vmq_client_kick(vmq_client_get_id(client), vmq_client_get_mount(client),
		                *value != '\0' ? VMQ_KICK_WITH_WILL : VMQ_KICK_WITHOUT_WILL);
	if (g_str_equal(order, "kick_other"))
		g_thread_join(g_thread_new("kick", kick_from_thread, value));
	if (g_str_equal(order, "refuse"))
		return vmq_publish_refuse(publish, (VmqReason) strtoul(value, NULL, 16),
		                          "not this");
	return g_str_equal(order, "take") ? VMQ_TAKE : tiny_verdict(order);
}

static VmqVerdict
on_publish(void *state, VmqPublish *publish)
{
	const Tiny      *tiny = state;
	const VmqDraft  *draft = publish->draft;
	g_autofree char *text = g_strdup_printf("%.*s", PRINTABLE(draft->payload));
	g_autofree char *mark = g_strconcat(tiny->label, "=", NULL);
	g_auto(GStrv) words = g_strsplit(text, " ", -1);
	VmqVerdict verdict = VMQ_NEXT;

	tiny_say(tiny, "on_publish", "%s %.*s %s%s", vmq_client_get_id(publish->client),
	         PRINTABLE(draft->topic),
	         (const char *[]){"client", "bridge", "operator"}[publish->kind],
	         draft->is_will ? " will" : "");
	for (char **word = words; *word != NULL; word++) {
		g_auto(GStrv) parts = g_strsplit(*word, ":", 2);

		if (!g_str_has_prefix(*word, mark))
			continue;

		/* It is freed before the hook returns, so the broker has to copy it. */
		g_autofree char *value =
			g_uri_unescape_string(parts[1] != NULL ? parts[1] : "", NULL);

		verdict = obey(tiny, publish, parts[0] + strlen(mark), value);
		memset(value, '#', strlen(value));
	}
	return verdict;
}

TINY_PLUGIN(on_publish, .on_publish = on_publish);
