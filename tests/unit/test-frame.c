/* SPDX-License-Identifier: Apache-2.0 */
/* test-frame.c - frames and trailers, complete and malformed; test-captures.c has recorded ones */
#include "unit.h"
#include "wire_text.h"

#include <string.h>

typedef struct {
	const char *name, *hex;
} Example;

/* Complete frames. */
static const Example good[] = {
	{"hello", "0000000900066e6f64652d6101"},
	{"hello ack", "0000000901066e6f64652d6201"},
	{"publish", "000000140203742f310568656c6c6f0101066e6f64652d61"},
	{"sub sync", "0000000a030203612f2b03622f23"},
	{"sub update", "0000000b040103632f310103612f2b"},
	{"ping", "0000000105"},
	{"pong", "0000000106"},
	{"goodbye", "0000000107"},
	{"pushed", "00000001d2"},
	{"ack", "00000004d3fb2c01"},
	{"claims", "00000014d50901070100000000000000050163026d2f0175"},
	{"no claims", "00000003d50900"},
	{"claim answers", "00000011d6092a0107020100000000000000016300"},
};

/* Frames without their length. */
static const Example bad[] = {
	{"empty", ""},
	{"variant 8", "08"},
	{"variant 209", "d1"},
	{"claims without their number", "d5"},
	{"claims count 2 63", "d509fd0000000000000080"},
	{"variant 215", "d7"},
	{"retained without its sums", "d4"},
	{"ack without its number", "d3"},
	{"variant u64 marker", "fd0500000000000000"},
	{"variant reserved", "ff"},
	{"hello short", "0003"},
	{"hello not utf8", "0001ff01"},
	{"publish bool 2", "0203742f31000102066e6f64652d61"},
	{"publish length 2 62", "020174fd0000000000000040616263"},
	{"sync count 2 61", "03fd0000000000000020"},
};

static bool
decode(const uint8_t *data, size_t size)
{
	g_autofree uint8_t *exact = g_memdup2(data, size); /* so that a sanitizer sees the end */
	const char         *why;
	Frame               frame;

	return frame_decode((VmqBytes){exact, size}, &frame, &why);
}

START_TEST(frames_are_decoded_when_they_are_complete_and_only_then)
{
	for (size_t i = 0; i < G_N_ELEMENTS(good); i++) {
		g_autoptr(GByteArray) bytes = wire_text_to_bytes(good[i].hex);

		for (guint size = FRAME_HEAD_BYTES; size <= bytes->len; size++)
			ck_assert_msg(decode(bytes->data + FRAME_HEAD_BYTES,
			                     size - FRAME_HEAD_BYTES) == (size == bytes->len),
			              "%s, %u bytes", good[i].name, size);
	}
}
END_TEST

START_TEST(malformed_frames_are_refused)
{
	for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
		g_autoptr(GByteArray) bytes = wire_text_to_bytes(bad[i].hex);

		ck_assert_msg(!decode(bytes->data, bytes->len), "%s", bad[i].name);
	}
}
END_TEST

START_TEST(a_stream_is_cut_into_frames_wherever_reads_end)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	VmqBytes body;
	size_t   used;

	frame_put_empty(bytes, FRAME_PING);
	for (guint size = 0; size < bytes->len; size++)
		ck_assert_int_eq(frame_cut((VmqBytes){bytes->data, size}, 100, &body, &used),
		                 FRAME_NEED_MORE);
	frame_put_empty(bytes, FRAME_PONG);
	ck_assert_int_eq(frame_cut((VmqBytes){bytes->data, bytes->len}, 100, &body, &used), FRAME_WHOLE);
	ck_assert_uint_eq(used, 5);
	ck_assert_uint_eq(body.size, 1);
	ck_assert_uint_eq(body.data[0], FRAME_PING);
}
END_TEST

START_TEST(a_frame_that_is_too_large_is_refused_by_its_length)
{
	static const uint8_t head[] = {0, 1, 0, 1};
	VmqBytes body;
	size_t   used;

	ck_assert_int_eq(frame_cut((VmqBytes){head, 4}, 65536, &body, &used), FRAME_TOO_LARGE);
	ck_assert_int_eq(frame_cut((VmqBytes){head, 4}, 65537, &body, &used), FRAME_NEED_MORE);
}
END_TEST

static Frame
decode_whole(const GByteArray *bytes)
{
	const char *why;
	Frame       frame;
	VmqBytes    body;
	size_t      used;

	ck_assert_int_eq(frame_cut((VmqBytes){bytes->data, bytes->len}, SIZE_MAX, &body, &used),
	                 FRAME_WHOLE);
	ck_assert_uint_eq(used, bytes->len);
	ck_assert(frame_decode(body, &frame, &why));
	ck_assert(frame.canonical);
	return frame;
}

START_TEST(checksums_of_retained_messages_are_decoded_as_they_were_encoded)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	uint64_t sums[VMQ_RETAINED_PARTS];

	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++)
		sums[i] = UINT64_MAX / (i + 1);
	frame_put_retained_sums(bytes, sums);

	Frame frame = decode_whole(bytes);

	ck_assert_int_eq(frame.type, FRAME_RETAINED_SUMS);
	for (unsigned i = 0; i < VMQ_RETAINED_PARTS; i++)
		ck_assert(frame_get_sum(&frame, i) == sums[i]);
	ck_assert(!decode(bytes->data + FRAME_HEAD_BYTES, bytes->len - FRAME_HEAD_BYTES - 1));
}
END_TEST

START_TEST(claims_and_their_answers_are_decoded_as_they_were_encoded)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	g_autoptr(GByteArray) answered = g_byte_array_new();
	FrameClaim claims[] = {
		{.number = 1, .stamp = UINT64_MAX, .client_id = vmq_bytes("a")},
		{.number = UINT64_MAX,
	         .flags = FRAME_CLAIM_HAS_USER,
	         .client_id = vmq_bytes("b"),
	         .mount = vmq_bytes("m/"),
	         .username = vmq_bytes("u")},
	};
	FrameClaimAnswer answer = {7, FRAME_CLAIM_CLOSED, 8, vmq_bytes("a"), vmq_bytes("m/")};
	FrameClaim       claim;
	FrameClaimAnswer back;
	Frame            frame;

	frame_put_claims(bytes, 9, claims, G_N_ELEMENTS(claims));
	frame = decode_whole(bytes);
	for (unsigned i = 0; i < G_N_ELEMENTS(claims); i++) {
		ck_assert(frame_next_claim(&frame.claims, &claim));
		ck_assert(claim.number == claims[i].number && claim.stamp == claims[i].stamp);
		ck_assert_uint_eq(claim.flags, claims[i].flags);
		ck_assert_uint_eq(claim.client_id.data[0], claims[i].client_id.data[0]);
		ck_assert_uint_eq(claim.mount.size, claims[i].mount.size);
		ck_assert_uint_eq(claim.username.size, claims[i].username.size);
	}
	ck_assert(!frame_next_claim(&frame.claims, &claim));

	frame_put_claim_answers(answered, 5, 6, &answer, 1);
	frame = decode_whole(answered);
	ck_assert(frame.series == 5 && frame.number == 6);
	ck_assert(frame_next_claim_answer(&frame.claims, &back));
	ck_assert(back.number == 7 && back.stamp == 8 && back.result == FRAME_CLAIM_CLOSED);
	ck_assert(back.client_id.size == 1 && back.mount.size == 2);
	ck_assert(!frame_next_claim_answer(&frame.claims, &back));
}
END_TEST

START_TEST(groups_are_decoded_as_they_were_encoded)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	FrameGroup groups[] = {{vmq_bytes("$share/g/a"), {1, 70000}},
	                       {vmq_bytes("$share/h/b"), {0}}};
	FrameGroup group;

	frame_put_groups(bytes, true, groups, G_N_ELEMENTS(groups));

	Frame frame = decode_whole(bytes);

	ck_assert_int_eq(frame.type, FRAME_GROUPS);
	ck_assert(frame.is_first);
	for (size_t i = 0; i < G_N_ELEMENTS(groups); i++) {
		ck_assert(frame_next_group(&frame.groups, &group));
		ck_assert_mem_eq(group.name.data, groups[i].name.data, groups[i].name.size);
		ck_assert_uint_eq(group.members.n_connected, groups[i].members.n_connected);
		ck_assert_uint_eq(group.members.n_away, groups[i].members.n_away);
	}
	ck_assert(!frame_next_group(&frame.groups, &group));
	for (guint size = 1; size < bytes->len - FRAME_HEAD_BYTES; size++)
		ck_assert(!decode(bytes->data + FRAME_HEAD_BYTES, size));
}
END_TEST

START_TEST(messages_of_agents_and_versions_are_decoded_as_they_were_encoded)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();

	frame_put_agent(bytes, vmq_bytes("abc"));

	Frame frame = decode_whole(bytes);

	ck_assert_int_eq(frame.type, FRAME_AGENT);
	ck_assert_uint_eq(frame.payload.size, 3);
	ck_assert_mem_eq(frame.payload.data, "abc", 3);
	for (guint size = 1; size < bytes->len - FRAME_HEAD_BYTES; size++)
		ck_assert(!decode(bytes->data + FRAME_HEAD_BYTES, size));
	g_byte_array_set_size(bytes, 0);
	frame_put_closed(bytes, FRAME_CLOSED_REMOVE, "cmd/+");
	ck_assert_uint_eq(bytes->data[FRAME_HEAD_BYTES], 228);
	frame = decode_whole(bytes);
	ck_assert(frame.type == FRAME_CLOSED && frame.number == FRAME_CLOSED_REMOVE);
	ck_assert(frame.topic.size == 5 && memcmp(frame.topic.data, "cmd/+", 5) == 0);
	g_byte_array_set_size(bytes, 0);
	frame_put_version(bytes, UINT64_MAX);
	frame = decode_whole(bytes);
	ck_assert_int_eq(frame.type, FRAME_VERSION);
	ck_assert_uint_eq(frame.number, UINT64_MAX);
	for (guint size = 1; size < bytes->len - FRAME_HEAD_BYTES; size++)
		ck_assert(!decode(bytes->data + FRAME_HEAD_BYTES, size));
}
END_TEST

START_TEST(pauses_and_portions_are_decoded_as_they_were_encoded)
{
	g_autoptr(GByteArray) bytes = g_byte_array_new();
	Frame frame;

	frame_put_paused(bytes, true);
	frame = decode_whole(bytes);
	ck_assert(frame.type == FRAME_PAUSED && frame.is_first);
	ck_assert_uint_eq(bytes->data[FRAME_HEAD_BYTES], 219);
	g_byte_array_set_size(bytes, 0);
	frame_put_portion(bytes, (FramePortion){300, UINT64_MAX});
	frame = decode_whole(bytes);
	ck_assert_int_eq(frame.type, FRAME_PORTION);
	ck_assert(frame.portion.messages == 300 && frame.portion.bytes == UINT64_MAX);
	for (guint size = 1; size < bytes->len - FRAME_HEAD_BYTES; size++)
		ck_assert(!decode(bytes->data + FRAME_HEAD_BYTES, size));
}
END_TEST

/*
 * The length of the payload is a number of each encoded size, with its lowest and highest values.
 */
START_TEST(payloads_of_every_size_are_decoded_as_they_were_encoded)
{
	static const size_t sizes[] = {0, 1, 250, 251, 65535, 65536, 1000000};
	g_autofree uint8_t *payload = g_malloc0(1000000);

	for (size_t i = 0; i < G_N_ELEMENTS(sizes); i++) {
		g_autoptr(GByteArray) out = g_byte_array_new();
		FramePublish publish = {.topic = {(const uint8_t *) "t/1", 3},
		                        .payload = {payload, sizes[i]},
		                        .qos = 1,
		                        .origin = "node-a"};

		frame_put_publish(out, &publish, NULL);

		Frame frame = decode_whole(out);

		ck_assert_uint_eq(frame.payload.size, sizes[i]);
		ck_assert_uint_eq(frame.trailer.size, 0);
		ck_assert_mem_eq(frame.origin.data, "node-a", 6);
	}
}
END_TEST

START_TEST(a_trailer_is_decoded_as_it_was_encoded_and_changes_nothing_before_it)
{
	g_autoptr(GByteArray) plain = g_byte_array_new();
	g_autoptr(GByteArray) out = g_byte_array_new();
	FramePublish publish = {.topic = {(const uint8_t *) "t", 1}, .origin = "n"};
	Trailer      trailer = TRAILER_INIT, back;

	trailer.properties = (VmqBytes){(const uint8_t *) "\x01\x01", 2};
	trailer.expiry_s = 70000;
	trailer.stamp = UINT64_C(0x0123456789abcdef);
	trailer.flags = TRAILER_REPEATED;
	trailer.max_frame = 1 << 24;
	trailer.process = UINT64_MAX;
	trailer.number = 300;
	trailer.refusals = 3;
	trailer.group = vmq_bytes("$share/g/a");
	frame_put_publish(plain, &publish, NULL);
	frame_put_publish(out, &publish, &trailer);
	ck_assert_mem_eq(out->data + FRAME_HEAD_BYTES, plain->data + FRAME_HEAD_BYTES,
	                 plain->len - FRAME_HEAD_BYTES);

	Frame frame = decode_whole(out);

	ck_assert(trailer_decode(frame.trailer, &back));
	ck_assert_uint_eq(back.properties.size, 2);
	ck_assert_uint_eq(back.expiry_s, 70000);
	ck_assert_uint_eq(back.stamp, trailer.stamp);
	ck_assert_uint_eq(back.flags, TRAILER_REPEATED);
	ck_assert_uint_eq(back.max_frame, 1 << 24);
	ck_assert_uint_eq(back.process, UINT64_MAX);
	ck_assert_uint_eq(back.number, 300);
	ck_assert_uint_eq(back.refusals, 3);
	ck_assert_uint_eq(back.group.size, 10);
	ck_assert_mem_eq(back.group.data, "$share/g/a", 10);
	for (size_t size = 0; size < frame.trailer.size; size++)
		if (!trailer_decode((VmqBytes){frame.trailer.data, size}, &back))
			ck_assert(back.stamp == 0 && back.expiry_s == VMQ_NO_EXPIRY);
}
END_TEST

START_TEST(an_empty_group_is_not_the_same_as_none)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	FramePublish publish = {.topic = {(const uint8_t *) "t", 1}, .origin = "n"};
	Trailer      trailer = TRAILER_INIT, back;

	frame_put_publish(out, &publish, &trailer);
	ck_assert(trailer_decode(decode_whole(out).trailer, &back));
	ck_assert_ptr_null(back.group.data);
	out->len = 0;
	trailer.group = vmq_bytes("");
	frame_put_publish(out, &publish, &trailer);
	ck_assert(trailer_decode(decode_whole(out).trailer, &back));
	ck_assert_ptr_nonnull(back.group.data);
	ck_assert_uint_eq(back.group.size, 0);
}
END_TEST

START_TEST(unknown_trailers_and_records_are_ignored)
{
	static const uint8_t later[] = "MX\x01\x63\x02zz\x05\x01\x01";
	Trailer back;

	ck_assert(!trailer_decode((VmqBytes){(const uint8_t *) "xyz", 3}, &back));
	ck_assert(!trailer_decode((VmqBytes){NULL, 0}, &back));
	ck_assert(trailer_decode((VmqBytes){later, sizeof(later) - 1}, &back));
	ck_assert_uint_eq(back.flags, 1);
}
END_TEST

START_TEST(capabilities_are_part_of_hello)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	Trailer trailer = TRAILER_INIT, back;

	trailer.caps = (VmqBytes){(const uint8_t *) "props", 5};
	frame_put_hello(out, FRAME_HELLO, "node-a", &trailer);

	Frame frame = decode_whole(out);

	ck_assert_uint_eq(frame.version, FRAME_PROTOCOL_VERSION);
	ck_assert(trailer_decode(frame.trailer, &back));
	ck_assert_mem_eq(back.caps.data, "props", 5);
}
END_TEST

UNIT_MAIN("frame", checksums_of_retained_messages_are_decoded_as_they_were_encoded,
          claims_and_their_answers_are_decoded_as_they_were_encoded,
          frames_are_decoded_when_they_are_complete_and_only_then, malformed_frames_are_refused,
          a_stream_is_cut_into_frames_wherever_reads_end,
          a_frame_that_is_too_large_is_refused_by_its_length,
          payloads_of_every_size_are_decoded_as_they_were_encoded,
          a_trailer_is_decoded_as_it_was_encoded_and_changes_nothing_before_it,
          groups_are_decoded_as_they_were_encoded,
          messages_of_agents_and_versions_are_decoded_as_they_were_encoded,
          pauses_and_portions_are_decoded_as_they_were_encoded,
          an_empty_group_is_not_the_same_as_none, unknown_trailers_and_records_are_ignored,
          capabilities_are_part_of_hello)
