/* SPDX-License-Identifier: Apache-2.0 */
/* test-conn_large.c - the payload of a large PUBLISH stays where it was read */
#include "core/storage/retained.h"
#include "machine_client.h"

static uintptr_t   read_at;
static const char *new_topic;

static void
on_rewrite(G_GNUC_UNUSED void *state, VmqDraft *draft)
{
	read_at = (uintptr_t) draft->payload.data;
	if (new_topic != NULL)
		draft->topic = vmq_bytes(new_topic);
}

/* Publishes a retained message, checks what is stored, and returns whether that is a copy. */
static bool
is_copied(const char *id, uint8_t level, uint8_t qos, size_t size)
{
	static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_rewrite = on_rewrite};
	g_autofree uint8_t   *payload = g_malloc(size);
	Buf                   packet = {0};

	for (size_t i = 0; i < size; i++)
		payload[i] = (uint8_t) (i % 251);
	if (read_at == 0) /* Hooks outlive a broker. */
		hooks_add("test", &hooks, NULL);
	start_broker();

	int client = connect_client(id, level);

	mqtt_encode_publish(&packet, &(MqttPublishHead){.protocol = level,
	                                                .qos = qos,
	                                                .retain = true,
	                                                .packet_id = 1,
	                                                .topic = vmq_bytes("gate"),
	                                                .payload = {payload, size},
	                                                .expiry_s = VMQ_NO_EXPIRY});
	send_packets(client, &packet);

	VmqMsg *msg =
		retained_find(core.retained, vmq_bytes(new_topic != NULL ? new_topic : "gate"));

	ck_assert_ptr_nonnull(msg);
	ck_assert_uint_eq(msg->payload_size, size);
	ck_assert(memcmp(msg_payload(msg).data, payload, size) == 0);
	ck_assert_str_eq(vmq_msg_get_client_id(msg), id);

	bool has_moved = (uintptr_t) msg_payload(msg).data != read_at;

	vmq_msg_unref(msg);
	close(client);
	stop_broker();
	return has_moved;
}

START_TEST(a_large_payload_is_not_copied)
{
	for (uint8_t level = 4; level <= MQTT_V5; level++)
		for (uint8_t qos = 0; qos <= 2; qos++) {
			ck_assert(!is_copied("camera", level, qos, MSG_LARGE_BYTES));
			ck_assert(!is_copied("camera", level, qos, 3000000));
		}
}
END_TEST

START_TEST(it_is_copied_if_the_message_does_not_fit_around_it)
{
	g_autofree char *long_id = g_strnfill(MSG_TAILROOM, 'c');

	ck_assert(is_copied(long_id, MQTT_V5, 1, 200000));
	new_topic = "garage";
	ck_assert(is_copied("camera", MQTT_V5, 1, 200000));
	new_topic = "door";
	ck_assert(!is_copied("camera", MQTT_V5, 1, 200000));
	new_topic = NULL;
}
END_TEST

UNIT_MAIN("conn_large", a_large_payload_is_not_copied,
          it_is_copied_if_the_message_does_not_fit_around_it)
