/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-websocket.c - a WebSocket client sends any bytes
 *
 * The first byte of the input says whether a valid request comes before the rest. The bytes arrive
 * in three ways: as much as fits at once, one by one, and in pieces of any length. What the broker
 * reads and answers must be the same each time. Then the broker sends the input itself, as packets,
 * and the client takes the frames in the same three ways.
 */
#include "net/transport/websocket.h"

#include <errno.h>
#include <glib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Longer inputs could have more pings than the broker answers at once. */
#define LONGEST_INPUT 4096

#define REQUEST                                                                          \
	"GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" \
	"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"

typedef enum { AT_ONCE, ONE_BY_ONE, IN_PIECES } Arrival;

/* The client, in the place of TCP. */
typedef struct {
	Transport transport;
	Arrival   arrival;
	VmqBytes  input;  /* what it has still to send */
	GString  *answer; /* what it was sent */
} Client;

static ssize_t
client_read(Transport *transport, void *into, size_t room)
{
	Client *client = (Client *) transport;
	size_t  n = MIN(room, client->input.size);

	if (n > 0 && client->arrival == ONE_BY_ONE)
		n = 1;
	else if (n > 0 && client->arrival == IN_PIECES)
		n = MIN(n, client->input.data[0] % 32 + 1U);
	if (n > 0)
		memcpy(into, client->input.data, n);
	client->input.data += n;
	client->input.size -= n;
	return (ssize_t) n;
}

static ssize_t
client_write(Transport *transport, const struct iovec *parts, int n)
{
	Client *client = (Client *) transport;
	size_t  before = client->answer->len;

	for (int i = 0; i < n; i++)
		g_string_append_len(client->answer, parts[i].iov_base, (gssize) parts[i].iov_len);
	if (client->arrival == ONE_BY_ONE)
		g_string_truncate(client->answer, before + 1);
	else if (client->arrival == IN_PIECES)
		g_string_truncate(client->answer, before + before % 31 + 1);
	return (ssize_t) (client->answer->len - before);
}

static int
client_handshake(Transport *transport)
{
	(void) transport;
	return 0;
}

static bool
client_is_at_end(Transport *transport)
{
	return ((Client *) transport)->input.size == 0;
}

static bool
client_end(Transport *transport)
{
	(void) transport;
	return true;
}

static void
client_close(Transport *transport)
{
	(void) transport;
}

static const TransportOps client_ops = {
	.read = client_read,
	.write = client_write,
	.handshake = client_handshake,
	.is_at_end = client_is_at_end,
	.end = client_end,
	.close = client_close,
};

static void
send_packets(Transport *websocket, VmqBytes rest)
{
	while (rest.size > 0) {
		struct iovec part = {(void *) rest.data, rest.size};
		ssize_t      n = websocket->ops->write(websocket, &part, 1);

		g_assert(n >= 0 && (size_t) n <= rest.size);
		rest = (VmqBytes){rest.data + n, rest.size - (size_t) n};
	}
}

/* Reads to the end of the connection, as a stream does. Returns the payload. */
static GString *
converse(VmqBytes input, Arrival arrival, WebsocketSettings *settings, GString *answer)
{
	Client     client = {{.ops = &client_ops}, arrival, input, answer};
	Transport *websocket = websocket_accept(&client.transport, settings);
	GString   *payload = g_string_new(NULL);
	char       some[LONGEST_INPUT];
	int        status;
	ssize_t    n;

	do
		status = websocket->ops->handshake(websocket);
	while (status == EAGAIN);
	while (status == 0 && (n = websocket->ops->read(websocket, some, sizeof(some))) != 0) {
		g_assert(n > 0 || errno == EAGAIN);
		g_string_append_len(payload, some, MAX(n, 0));
	}
	if (status == 0) {
		send_packets(websocket, input);
		websocket->ops->end(websocket);
	}
	g_assert(websocket->unsent == 0);
	websocket->ops->close(websocket);
	return payload;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const origins[] = {"https://app.example.org", NULL};

	if (size == 0 || size > LONGEST_INPUT)
		return 0;

	g_autoptr(GString) input = g_string_new(data[0] & 1 ? REQUEST : NULL);
	g_autoptr(GString) answer = g_string_new(NULL);
	WebsocketSettings *settings = websocket_settings_new("/mqtt", origins, false, NULL);

	g_string_append_len(input, (const char *) data + 1, (gssize) size - 1);

	VmqBytes bytes = {(const uint8_t *) input->str, input->len};
	g_autoptr(GString) payload = converse(bytes, AT_ONCE, settings, answer);

	for (Arrival arrival = ONE_BY_ONE; arrival <= IN_PIECES; arrival++) {
		g_autoptr(GString) other_answer = g_string_new(NULL);
		g_autoptr(GString) other = converse(bytes, arrival, settings, other_answer);

		g_assert(g_string_equal(payload, other));
		g_assert(g_string_equal(answer, other_answer));
	}
	websocket_settings_unref(settings);
	return 0;
}
