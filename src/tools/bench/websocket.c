/* SPDX-License-Identifier: Apache-2.0 */
/* websocket.c - the client's end of WebSocket (RFC 6455), as far as a load generator needs it */
#include "tools/bench/websocket.h"

#include <glib.h>

/* The key and the answer to it are the example of RFC 6455, 1.3: a new key would test nothing. */
#define KEY    "dGhlIHNhbXBsZSBub25jZQ=="
#define ACCEPT "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="

#define MAX_RESPONSE 8192
#define MAX_HEAD     14 /* bytes before the payload of a frame that is sent */

enum { OPCODE_BINARY = 2, OPCODE_CLOSE = 8, OPCODE_PING = 9, OPCODE_PONG = 10 };

/* ---- sending ---- */

void
websocket_request(Buf *out, const char *host, const char *path)
{
	g_autofree char *request =
		g_strdup_printf("GET %s HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\n"
	                        "Connection: Upgrade\r\nSec-WebSocket-Key: " KEY "\r\n"
	                        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n",
	                        path, host);

	buf_append(out, request, strlen(request));
}

static void
copy_masked(uint8_t *to, VmqBytes from, uint32_t mask)
{
	const uint64_t two_masks = (uint64_t) mask << 32 | mask;
	uint64_t       word;
	size_t         i = 0;

	for (; i + sizeof word <= from.size; i += sizeof word) {
		memcpy(&word, from.data + i, sizeof word);
		word ^= two_masks;
		memcpy(to + i, &word, sizeof word);
	}
	for (; i < from.size; i++)
		to[i] = from.data[i] ^ ((const uint8_t *) &mask)[i % sizeof mask];
}

static void
add_frame(Websocket *websocket, uint8_t opcode, VmqBytes payload, Buf *out)
{
	unsigned n_bytes = payload.size < 126 ? 0 : payload.size <= UINT16_MAX ? 2 : 8;
	uint8_t *at = buf_reserve(out, MAX_HEAD + payload.size);

	/* Masks protect proxies from bytes that a web page has chosen, so these may be foreseen. */
	websocket->mask = websocket->mask * 1664525 + 1013904223;
	at[0] = 0x80 | opcode; /* the only frame of its message */
	at[1] = 0x80 | (n_bytes == 0 ? (uint8_t) payload.size : n_bytes == 2 ? 126 : 127);
	for (unsigned i = 0; i < n_bytes; i++)
		at[2 + i] = (uint8_t) ((uint64_t) payload.size >> 8 * (n_bytes - 1 - i));
	memcpy(at + 2 + n_bytes, &websocket->mask, sizeof websocket->mask);
	copy_masked(at + 6 + n_bytes, payload, websocket->mask);
	buf_added(out, 6 + n_bytes + payload.size);
}

void
websocket_wrap(Websocket *websocket, VmqBytes packets, Buf *out)
{
	add_frame(websocket, OPCODE_BINARY, packets, out);
}

/* ---- receiving ---- */

/* Returns whether the head is complete. */
static bool
take_head(Websocket *websocket, uint8_t byte)
{
	uint8_t *head = websocket->head;

	head[websocket->head_size++] = byte;
	if (websocket->head_size < 2)
		return false;

	unsigned n_bytes = head[1] == 126 ? 2 : head[1] == 127 ? 8 : 0;

	if (websocket->head_size < 2 + n_bytes)
		return false;
	websocket->left = n_bytes == 0 ? head[1] : 0;
	for (unsigned i = 0; i < n_bytes; i++)
		websocket->left = websocket->left << 8 | head[2 + i];
	return true;
}

static ssize_t
read_frames(Websocket *websocket, VmqBytes bytes, uint8_t *into, Buf *answer, const char **why)
{
	size_t n = 0;

	for (size_t i = 0; i < bytes.size;) {
		if (!websocket->in_payload)
			websocket->in_payload = take_head(websocket, bytes.data[i++]);
		if (!websocket->in_payload)
			continue;

		uint8_t opcode = websocket->head[0] & 0x0F;
		size_t  part = (size_t) MIN(bytes.size - i, websocket->left);

		if (websocket->head[1] & 0x80 || opcode == OPCODE_CLOSE) {
			*why = opcode == OPCODE_CLOSE ? "WebSocket Close" : "a masked frame";
			return -1;
		}
		if (opcode == OPCODE_PING)
			buf_append(&websocket->kept, bytes.data + i, part);
		else if (opcode <= OPCODE_BINARY)
			memmove(into + n, bytes.data + i, part);
		n += opcode <= OPCODE_BINARY ? part : 0;
		i += part;
		websocket->left -= part;
		if (websocket->left > 0)
			continue;
		if (opcode == OPCODE_PING)
			add_frame(websocket, OPCODE_PONG, buf_bytes(&websocket->kept), answer);
		buf_free(&websocket->kept);
		websocket->in_payload = false;
		websocket->head_size = 0;
	}
	return (ssize_t) n;
}

ssize_t
websocket_unwrap(Websocket *websocket, VmqBytes bytes, uint8_t *into, Buf *answer, const char **why)
{
	if (websocket->is_open)
		return read_frames(websocket, bytes, into, answer, why);
	if (bytes.size == 0) /* TLS had nothing for us yet */
		return 0;
	buf_append_bytes(&websocket->kept, bytes);

	VmqBytes    all = buf_bytes(&websocket->kept);
	const char *head = (const char *) all.data;
	const char *end = g_strstr_len(head, (gssize) all.size, "\r\n\r\n");

	if (end == NULL && all.size < MAX_RESPONSE)
		return 0;
	if (end == NULL || !g_str_has_prefix(head, "HTTP/1.1 101") ||
	    g_strstr_len(head, end - head, ACCEPT) == NULL) {
		*why = "it does not accept WebSocket at this address and path";
		return -1;
	}

	Buf     response = websocket->kept; /* frames may follow it */
	size_t  used = (size_t) (end + 4 - head);
	ssize_t n;

	websocket->is_open = true;
	websocket->kept = (Buf){0};
	n = read_frames(websocket, (VmqBytes){all.data + used, all.size - used}, into, answer, why);
	buf_free(&response);
	return n;
}

void
websocket_clear(Websocket *websocket)
{
	buf_free(&websocket->kept);
}
