/* SPDX-License-Identifier: Apache-2.0 */
/* letters.c - the dead letters of a bridge */
#include "letters.h"

#include "setup/handshake.h"

#include "mqtt/property.h"

#include <internal/dead_letters.h>
#include <internal/tap.h>
#include <vibemq/log.h>

#define HEX_64 "%016" G_GINT64_MODIFIER "x"

struct Letters {
	char *owner, *topic;
};

static VmqCounter n_kept;

void
letters_register_counter(void)
{
	n_kept = vmq_counter_register("vibemq_bridge_dead_letters_total",
	                              "Messages that bridges have kept as dead letters");
}

Letters *
letters_new(const char *name)
{
	Letters *letters = g_new(Letters, 1);

	letters->owner = g_strconcat(LOCAL_ID_PREFIX, name, NULL);
	letters->topic = g_strconcat(VMQ_TAP_PREFIX NOTES_ROOT, name, NULL);
	return letters;
}

void
letters_free(Letters *letters)
{
	g_free(letters->owner);
	g_free(letters->topic);
	g_free(letters);
}

const char *
letters_get_topic(const Letters *letters)
{
	return letters->topic;
}

uint64_t
letters_count(const Letters *letters)
{
	return vmq_dead_letters_count(letters->owner);
}

static Buf
make_properties(const Message *message)
{
	Buf      out = {0};
	VmqBytes none = vmq_bytes("");
	g_autoptr(GString) label = g_string_new(NULL);

	g_string_printf(label, HEX_64 "%08x%08x%d%d" HEX_64, (guint64) g_get_real_time() * 1000,
	                g_random_int(), g_random_int(), message->qos, message->retain,
	                (guint64) vmq_tap_read_clock());
	if (message->expiry_s != VMQ_NO_EXPIRY)
		g_string_append_printf(label, "%08x", message->expiry_s);
	mqtt_property_append_user(&out, vmq_bytes(label->str), message->topic);
	mqtt_property_append_user(&out, none, none); /* MQTT does not tell who has published it. */
	mqtt_property_append_user(&out, none, none);
	buf_append_bytes(&out, message->properties);
	return out;
}

bool
letters_keep(void *data, const Message *message, const char *why)
{
	const Letters *letters = data;
	Buf            properties = make_properties(message);
	bool           is_kept = vmq_dead_letters_keep(&(VmqDeadLetter){
			  .owner = letters->owner,
			  .topic = vmq_bytes(letters->topic),
			  .properties = buf_bytes(&properties),
			  .payload = message->payload,
			  .qos = message->qos,
			  .reason = why,
			  .expiry_s = VMQ_DEAD_LETTER_EXPIRY_S,
        });

	buf_free(&properties);
	if (!is_kept)
		return false;
	vmq_counter_add(n_kept, 1);
	vmq_warn_limited(10000, "bridge",
	                 "%s: a message is a dead letter: %s (topic=%.*s); remove the cause, and "
	                 "resend it with \"vibemqctl dead-letters\"",
	                 letters->owner + strlen(LOCAL_ID_PREFIX), why, (int) message->topic.size,
	                 (const char *) message->topic.data);
	return true;
}

static uint64_t
read_hex(VmqBytes label, size_t at, size_t n_digits)
{
	g_autofree char *digits = g_strndup((const char *) label.data + at, n_digits);

	return g_ascii_strtoull(digits, NULL, 16);
}

int64_t
letters_unwrap(const Letters *letters, Message *message)
{
	VmqBytes     rest = message->properties;
	MqttProperty first, unused;

	if (message->topic.size != strlen(letters->topic) ||
	    memcmp(message->topic.data, letters->topic, message->topic.size) != 0 ||
	    !mqtt_property_next(&rest, &first) || first.id != MQTT_PROP_USER ||
	    first.name.size < VMQ_TAP_EXPIRY_AT || !vmq_topic_is_valid(first.value) ||
	    !mqtt_property_next(&rest, &unused) || !mqtt_property_next(&rest, &unused))
		return -1;

	VmqBytes         label = first.name;
	g_autofree char *key = g_strndup((const char *) first.value.data, first.value.size);
	g_autoptr(VmqMsg) here = notes_look_up(key);

	message->topic = first.value;
	message->properties = rest;
	message->retain = label.data[VMQ_TAP_ID_SIZE + 1] == '1' &&
	                  notes_digest(here) == message_digest(message->payload);

	int64_t age_ms = vmq_tap_get_age_ms(
		read_hex(label, 0, 16), read_hex(label, VMQ_TAP_LABEL_SIZE, VMQ_TAP_CLOCK_SIZE));

	age_ms = MAX(age_ms, 0);
	if (label.size >= VMQ_TAP_EXPIRY_AT + VMQ_TAP_EXPIRY_SIZE) {
		int64_t expiry_s =
			(int64_t) read_hex(label, VMQ_TAP_EXPIRY_AT, VMQ_TAP_EXPIRY_SIZE);

		message->expiry_s = (uint32_t) MAX(expiry_s - age_ms / 1000, 0);
	}
	return age_ms;
}
