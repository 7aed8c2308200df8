/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sequence.c - fills the queue of one client with numbered JSON messages, or drains and checks it
 *
 * Unlike in vibemq-bench, the two steps are separate runs, so that nodes can be killed in between. A
 * payload follows from its number alone. The client and the topic are both "backlog"; MQTT 3.1.1, QoS 1.
 */
#include "mqtt/encode.h"
#include "tools/bench/scan.h"

#include <err.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>

#define NAME         "backlog"
#define PAYLOAD_SIZE 200
#define WINDOW       2000
#define READ_SIZE    ((size_t) 256 * 1024)
#define PATIENCE_S   60

static int fd;
static Buf in, out;

static void
make_payload(unsigned n, char payload[PAYLOAD_SIZE + 1])
{
	uint64_t noise = n;
	unsigned values[7];

	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++) {
		noise = (noise ^ noise >> 29) * 6364136223846793005U + 1442695040888963407U;
		values[i] = (unsigned) (noise >> 32);
	}

	int size = g_snprintf(
		payload, PAYLOAD_SIZE + 1,
		"{\"n\":%10u,\"device\":\"sensor-%05u\",\"time\":179%010u,\"temperature\":2%u.%02u,"
		"\"humidity\":%u,\"pressure\":10%02u.%u,\"battery\":3.%03u,\"rssi\":-%u,"
		"\"status\":\"measuring\",\"trace_id\":\"%08x%08x\"}",
		n, values[0] % 100000, n, values[1] % 10, values[1] / 10 % 100, 30 + values[2] % 60,
		values[3] % 40, values[3] / 40 % 10, values[4] % 1000, 40 + values[4] / 1000 % 50,
		values[5], values[6]);

	g_assert(size <= PAYLOAD_SIZE);
	memset(payload + size, ' ', (size_t) (PAYLOAD_SIZE - size));
}

static void
flush(void)
{
	while (buf_size(&out) > 0) {
		ssize_t n = send(fd, buf_bytes(&out).data, buf_size(&out), MSG_NOSIGNAL);

		if (n < 0)
			err(EXIT_FAILURE, "the broker does not read");
		buf_consume(&out, (size_t) n);
	}
}

/* The next packet, which is valid until the next call. `n` is the message that is due. */
static Frame
receive(MqttType type, unsigned n)
{
	Frame      frame = {0};
	ScanStatus status = SCAN_MORE;

	while (in.data == NULL ||
	       (status = scan_frame(buf_bytes(&in).data, buf_size(&in), &frame)) == SCAN_MORE) {
		flush();

		ssize_t size = recv(fd, buf_reserve(&in, READ_SIZE), READ_SIZE, 0);

		if (size <= 0)
			errx(EXIT_FAILURE, "at message %u the broker is silent or has gone", n);
		buf_added(&in, (size_t) size);
	}
	if (status == SCAN_BAD || scan_type(&frame) != type)
		errx(EXIT_FAILURE, "at message %u an unexpected packet has come", n);
	buf_consume(&in, frame.total);
	return frame;
}

static void
log_in(const char *host, const char *port, bool is_receiver)
{
	const struct timeval patience = {.tv_sec = PATIENCE_S};
	struct addrinfo     *to;

	if (getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &to) != 0)
		errx(EXIT_FAILURE, "%s %s is no address", host, port);
	fd = socket(to->ai_family, SOCK_STREAM, 0);
	if (fd < 0 || connect(fd, to->ai_addr, to->ai_addrlen) < 0)
		err(EXIT_FAILURE, "%s %s", host, port);
	freeaddrinfo(to);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
	mqtt_encode_connect(&out,
	                    &(MqttConnect){.level = MQTT_V3_1_1,
	                                   .is_mqtt = true,
	                                   .clean_start = !is_receiver,
	                                   .client_id = vmq_bytes(is_receiver ? NAME : "filler")});

	Frame connack = receive(MQTT_CONNACK, 0);

	if (connack.size != 2 || connack.body[1] != 0)
		errx(EXIT_FAILURE, "the broker refuses the client");
}

static void
subscribe(void)
{
	Buf filters = {0};

	mqtt_subscribe_append(&filters, MQTT_V3_1_1,
	                      &(MqttSubscription){.filter = vmq_bytes(NAME), .qos = 1});
	mqtt_encode_subscribe(
		&out, MQTT_V3_1_1,
		&(MqttSubscribe){.packet_id = 1, .n_filters = 1, .filters = buf_bytes(&filters)});
	buf_free(&filters);

	Frame suback = receive(MQTT_SUBACK, 0);

	if (suback.size != 3 || suback.body[2] != 1)
		errx(EXIT_FAILURE, "the broker refuses the subscription");
}

static void
fill(unsigned first, unsigned end)
{
	char            payload[PAYLOAD_SIZE + 1];
	MqttPublishHead head = {.protocol = MQTT_V3_1_1,
	                        .qos = 1,
	                        .topic = vmq_bytes(NAME),
	                        .payload = {(uint8_t *) payload, PAYLOAD_SIZE},
	                        .expiry_s = VMQ_NO_EXPIRY};

	for (unsigned due = first, next = first; due < end; due++) {
		for (; next < end && next - due < WINDOW; next++) {
			make_payload(next, payload);
			head.packet_id = (uint16_t) (next % UINT16_MAX + 1);
			mqtt_encode_publish(&out, &head);
		}
		receive(MQTT_PUBACK, due);
	}
}

static void
drain(unsigned first, unsigned end)
{
	char        due[PAYLOAD_SIZE + 1];
	ScanPublish got;

	for (unsigned n = first; n < end; n++) {
		Frame frame = receive(MQTT_PUBLISH, n);

		make_payload(n, due);
		if (!scan_publish(&frame, false, &got) || got.payload_size != PAYLOAD_SIZE)
			errx(EXIT_FAILURE, "message %u is due, but one of another size has come",
			     n);
		if (memcmp(got.payload, due, PAYLOAD_SIZE) != 0)
			errx(EXIT_FAILURE, "message %u is due, but this has come: %.*s", n,
			     PAYLOAD_SIZE, (const char *) got.payload);
		mqtt_encode_ack(&out, MQTT_V3_1_1, MQTT_PUBACK,
		                &(MqttAck){.packet_id = got.packet_id});
	}
}

int
main(int argc, char **argv)
{
	guint64 first = 0, end = 0;
	bool    has_range = argc == 6 &&
	                 g_ascii_string_to_unsigned(argv[4], 10, 0, UINT_MAX, &first, NULL) &&
	                 g_ascii_string_to_unsigned(argv[5], 10, first, UINT_MAX, &end, NULL);
	bool fills = has_range && g_str_equal(argv[3], "fill");
	bool drains = has_range && g_str_equal(argv[3], "drain");

	if (!fills && !drains && (argc != 4 || !g_str_equal(argv[3], "subscribe")))
		errx(2, "usage: sequence HOST PORT subscribe | fill FIRST END | drain FIRST END");
	log_in(argv[1], argv[2], !fills);
	if (fills)
		fill((unsigned) first, (unsigned) end);
	else if (drains)
		drain((unsigned) first, (unsigned) end);
	else
		subscribe();

	/* The answer shows that the broker has read all, and that no further message came before it. */
	mqtt_encode_pingreq(&out);
	receive(MQTT_PINGRESP, (unsigned) end);
	mqtt_encode_disconnect(&out, MQTT_V3_1_1, &(MqttDisconnect){0});
	flush();
	return EXIT_SUCCESS;
}
