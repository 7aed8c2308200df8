/* SPDX-License-Identifier: Apache-2.0 */
/* micro_tls.c - messages between two ends of TLS, which are connected in memory */
#include "micro.h"

#include "mqtt/encode.h"
#include "net/tls/tls_priv.h"

#include <errno.h>

#define BURST 16

typedef struct Pipe Pipe;

struct Pipe {
	Transport transport;
	Pipe     *other;
	Buf       arrived;
};

static ssize_t
pipe_read(Transport *transport, void *into, size_t room)
{
	Pipe    *pipe = (Pipe *) transport;
	VmqBytes bytes = buf_bytes(&pipe->arrived);
	size_t   size = MIN(room, bytes.size);

	errno = EAGAIN;
	if (bytes.data == NULL || size == 0)
		return -1;
	memcpy(into, bytes.data, size);
	buf_consume(&pipe->arrived, size);
	return (ssize_t) size;
}

static ssize_t
pipe_write(Transport *transport, const struct iovec *parts, int n)
{
	g_assert(n == 1);
	buf_append(&((Pipe *) transport)->other->arrived, parts->iov_base, parts->iov_len);
	return (ssize_t) parts->iov_len;
}

static int
pipe_handshake(G_GNUC_UNUSED Transport *transport)
{
	return 0;
}

static void
pipe_close(Transport *transport)
{
	buf_free(&((Pipe *) transport)->arrived);
}

static const TransportOps pipe_ops = {
	.read = pipe_read, .write = pipe_write, .handshake = pipe_handshake, .close = pipe_close};

/* A pre-shared key needs no files. The records are cut as those of a listener. */
static uint64_t
pass_packets(unsigned n, unsigned at_once)
{
	VmqTls    *context = vmq_tls_new_with_keys(&(VmqTlsKey){.name = "key"}, 1);
	Pipe       ends[2] = {{.transport.ops = &pipe_ops, .other = &ends[1]},
	                      {.transport.ops = &pipe_ops, .other = &ends[0]}};
	Transport *client = tls_connect(&ends[0].transport, context);
	Transport *server = tls_accept(&ends[1].transport, context);
	Buf        packets = {0};
	uint8_t    received[4096];
	uint64_t   results = 0;

	context->records = TLS_RECORDS_PACKETS;
	while (client->ops->handshake(client) == EAGAIN)
		server->ops->handshake(server);
	server->ops->handshake(server);
	for (unsigned i = 0; i < at_once; i++)
		mqtt_encode_publish(&packets, &(MqttPublishHead){.protocol = 4,
		                                                 .topic = vmq_bytes(MICRO_TOPIC),
		                                                 .payload = {micro_payload,
		                                                             MICRO_PAYLOAD_BYTES},
		                                                 .expiry_s = VMQ_NO_EXPIRY});
	for (unsigned i = 0; i < n; i++) {
		ssize_t size = server->ops->write(
			server, &(struct iovec){packets.data, buf_size(&packets)}, 1);

		if (size > 0 && client->ops->read(client, received, sizeof(received)) == size)
			results += at_once;
	}
	buf_free(&packets);
	client->ops->close(client);
	server->ops->close(server);
	vmq_tls_free(context);
	return results;
}

static uint64_t
pass_one(unsigned n)
{
	return pass_packets(n, 1);
}

static uint64_t
pass_burst(unsigned n)
{
	return pass_packets(n, BURST);
}

const Micro micro_tls[] = {
	{"tls", pass_one, 1, 1000, "a PUBLISH of 64 bytes is encrypted and decrypted"},
	{"tls-burst", pass_burst, BURST, 1000, "the same for 16 at once"},
	{NULL},
};
