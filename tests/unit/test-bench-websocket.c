/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/bench/websocket.h"
#include "unit.h"

#include <string.h>

#define RESPONSE                                                     \
	"HTTP/1.1 101 Switching Protocols\r\nSec-WebSocket-Accept: " \
	"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"

static Websocket websocket;
static Buf       answer;

/* Gives the broker's bytes in pieces of `step`; `into` gets the packets. Returns their size or -1. */
static ssize_t
receive(const void *data, size_t size, size_t step, uint8_t *into, const char **why)
{
	size_t all = 0;

	websocket_clear(&websocket);
	buf_clear(&answer);
	websocket = (Websocket){0};
	for (size_t i = 0; i < size; i += step) {
		VmqBytes piece = {(const uint8_t *) data + i, MIN(step, size - i)};
		ssize_t  n = websocket_unwrap(&websocket, piece, into + all, &answer, why);

		if (n < 0)
			return n;
		all += (size_t) n;
	}
	return (ssize_t) all;
}

START_TEST(packets_are_found_wherever_the_bytes_are_cut)
{
	/* "ab" in two frames, a ping with "!", an empty frame, and 200 bytes with a longer head */
	static const uint8_t frames[] = "\x02\x01"
					"a\x89\x01!\x80\x01"
					"b\x82\x00\x82\x7E\x00\xC8";
	uint8_t              all[sizeof RESPONSE + sizeof frames + 200] = RESPONSE, into[300];
	size_t               at = sizeof RESPONSE - 1, size = at + sizeof frames - 1 + 200;
	const char          *why = NULL;

	memcpy(all + at, frames, sizeof frames - 1);
	memset(all + at + sizeof frames - 1, 'c', 200);
	for (size_t step = 1; step <= size; step++) {
		ck_assert_int_eq(receive(all, size, step, into, &why), 202);
		ck_assert(websocket.is_open && into[0] == 'a' && into[1] == 'b');
		ck_assert(into[2] == 'c' && into[201] == 'c');
		/* The pong is masked. */
		VmqBytes pong = buf_bytes(&answer);

		ck_assert_uint_eq(pong.size, 2 + 4 + 1);
		ck_assert_uint_eq(pong.data[0], 0x8A);
		ck_assert_uint_eq(pong.data[1], 0x81);
		ck_assert_uint_eq(pong.data[6] ^ pong.data[2], '!');
	}
}
END_TEST

START_TEST(a_refusal_and_a_close_end_the_connection)
{
	static const char refusal[] = "HTTP/1.1 404 Not Found\r\n\r\n",
			  close[] = RESPONSE "\x88\x02\x03\xE8";
	uint8_t     into[100];
	const char *why = NULL;

	ck_assert_int_eq(receive(refusal, sizeof refusal - 1, 7, into, &why), -1);
	ck_assert_ptr_nonnull(strstr(why, "does not accept WebSocket"));
	ck_assert_int_eq(receive(close, sizeof close - 1, 7, into, &why), -1);
	ck_assert_ptr_nonnull(strstr(why, "Close"));
}
END_TEST

START_TEST(each_size_has_its_head_and_every_byte_is_masked)
{
	static const struct {
		size_t  size;
		uint8_t second;
		size_t  head;
	} cases[] = {
		{0, 0x80, 2}, {125, 0xFD, 2}, {126, 0xFE, 4}, {65535, 0xFE, 4}, {65536, 0xFF, 10}};
	uint8_t *payload = g_malloc(65536);

	memset(payload, 'x', 65536);
	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		buf_clear(&answer);
		websocket_wrap(&websocket, (VmqBytes){payload, cases[i].size}, &answer);

		const uint8_t *frame = buf_bytes(&answer).data, *mask = frame + cases[i].head;

		ck_assert_uint_eq(buf_size(&answer), cases[i].head + 4 + cases[i].size);
		ck_assert(frame[0] == 0x82 && frame[1] == cases[i].second);
		for (size_t k = 0; k < cases[i].size; k++)
			ck_assert((mask[4 + k] ^ mask[k % 4]) == 'x');
	}
	g_free(payload);
}
END_TEST

UNIT_MAIN("bench-websocket", packets_are_found_wherever_the_bytes_are_cut,
          a_refusal_and_a_close_end_the_connection, each_size_has_its_head_and_every_byte_is_masked)
