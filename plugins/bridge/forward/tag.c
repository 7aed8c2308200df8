/* SPDX-License-Identifier: Apache-2.0 */
/* tag.c - the User Property by which a bridge recognizes its own retained messages at the other broker */
#include "forward/tag.h"

#include "mqtt/property.h"

#define NAME     "vibemq-bridge"
#define N_DIGITS 16

static char *
make_checksum(const char *client_id, VmqBytes topic, VmqBytes payload)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_MD5);

	g_checksum_update(sum, (const guchar *) client_id, (gssize) strlen(client_id) + 1);
	g_checksum_update(sum, topic.data, (gssize) topic.size);
	g_checksum_update(sum, (const guchar *) "", 1);
	g_checksum_update(sum, payload.data, (gssize) payload.size);
	return g_strndup(g_checksum_get_string(sum), N_DIGITS);
}

void
tag_append(Buf *properties, const char *client_id, VmqBytes topic, const Message *message)
{
	g_autofree char *checksum = make_checksum(client_id, topic, message->payload);
	g_autofree char *value =
		g_strdup_printf("%s%016" G_GINT64_MODIFIER "x", checksum, (guint64) message->stamp);

	mqtt_property_append_user(properties, vmq_bytes(NAME), vmq_bytes(value));
}

/* A message that has gone to and fro has several tags, of which the last is the newest. */
uint64_t
tag_read(const char *client_id, const Message *message)
{
	g_autofree char *checksum = NULL;
	VmqBytes         rest = message->properties;
	uint64_t         stamp = 0;

	for (MqttProperty one; mqtt_property_next(&rest, &one);) {
		if (one.id != MQTT_PROP_USER || one.name.size != strlen(NAME) ||
		    memcmp(one.name.data, NAME, one.name.size) != 0 ||
		    one.value.size != (size_t) 2 * N_DIGITS)
			continue;

		g_autofree char *value = g_strndup((const char *) one.value.data, one.value.size);

		if (checksum == NULL)
			checksum = make_checksum(client_id, message->topic, message->payload);
		if (g_str_has_prefix(value, checksum))
			stamp = g_ascii_strtoull(value + N_DIGITS, NULL, 16);
	}
	return stamp;
}
