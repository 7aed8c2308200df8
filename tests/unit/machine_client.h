/* SPDX-License-Identifier: Apache-2.0 */
/* machine_client.h - simple clients for the broker of fake/machine.h, with one worker */
#pragma once

#include "core_fixture.h"
#include "fake/commits.h"
#include "fake/machine.h"
#include "mqtt/encode.h"
#include "unit.h"

#include <unistd.h>

static inline void
start_broker(void)
{
	Limits limits = fixture_limits();

	limits.max_packet_size = limits.max_connect_size = 4 << 20;
	limits.max_journal_bytes = 64 << 20;
	limits.max_topic_levels = 10;
	limits.connect_timeout_ms = 10000;
	limits.max_qos = 2;
	machine_disk = g_ptr_array_new_with_free_func((GDestroyNotify) g_bytes_unref);
	ck_assert(machine_start(1, &limits));
}

static inline void
stop_broker(void)
{
	machine_cut();
	g_clear_pointer(&machine_disk, g_ptr_array_unref);
}

static inline void
sync_all(void)
{
	ck_assert(fake_commits_sync(fake_commits_pending()->len));
	machine_turn();
}

/* The broker reads them in pieces. Frees the buffer. */
static inline void
send_packets(int client, Buf *packets)
{
	while (buf_size(packets) > 0) {
		ssize_t n = write(client, buf_bytes(packets).data, MIN(buf_size(packets), 30000));

		buf_consume(packets, (size_t) MAX(n, 0));
		machine_turn();
	}
	buf_free(packets);
}

/* Reads what has come, and returns the type of the first packet; 0: there is none. */
static inline MqttType
receive_type(int client)
{
	uint8_t bytes[1024];

	return read(client, bytes, sizeof(bytes)) > 0 ? bytes[0] >> 4 : 0;
}

/* With MQTT 3.1.1 the session is persistent. */
static inline int
connect_client(const char *id, uint8_t level)
{
	int client = machine_connect();
	Buf packets = {0};

	mqtt_encode_connect(&packets, &(MqttConnect){.level = level, .client_id = vmq_bytes(id)});
	send_packets(client, &packets);
	sync_all();
	ck_assert_int_eq(receive_type(client), MQTT_CONNACK);
	return client;
}
