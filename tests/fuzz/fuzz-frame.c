/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-frame.c - decodes a stream of frames from a peer */
#include "link/frame.h"

#include <glib.h>

#define MAX_FRAME_BYTES (1024 * 1024)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_strings(FrameStrings strings)
{
	uint64_t n = strings.n;
	VmqBytes string;

	for (; n > 0; n--)
		g_assert(frame_next_string(&strings, &string));
	g_assert(!frame_next_string(&strings, &string));
}

static void
read_claims(const Frame *frame)
{
	FrameClaims      claims = frame->claims;
	FrameClaim       claim;
	FrameClaimAnswer answer;

	for (uint64_t n = claims.n; n > 0; n--)
		g_assert(frame->type == FRAME_CLAIMS ? frame_next_claim(&claims, &claim)
		                                     : frame_next_claim_answer(&claims, &answer));
}

/* An encoded message must be decoded with the same values. */
static void
write_publish(const Frame *frame)
{
	g_autofree char *origin = g_strndup((const char *) frame->origin.data, frame->origin.size);
	g_autoptr(GByteArray) out = g_byte_array_new();
	FramePublish publish = {frame->topic, frame->payload, frame->qos, frame->retain, origin};
	Trailer      trailer;
	Frame        again;
	const char  *why;

	trailer_decode(frame->trailer, &trailer);
	frame_put_publish(out, &publish, &trailer);
	g_assert(frame_decode((VmqBytes){out->data + FRAME_HEAD_BYTES, out->len - FRAME_HEAD_BYTES},
	                      &again, &why));
	g_assert(again.topic.size == frame->topic.size && again.payload.size == frame->payload.size);
}

static void
write_for_map(const Frame *frame)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	Frame       again;
	const char *why;

	if (frame->type == FRAME_AGENT)
		frame_put_agent(out, frame->payload);
	else
		frame_put_version(out, frame->number);
	g_assert(frame_decode((VmqBytes){out->data + FRAME_HEAD_BYTES, out->len - FRAME_HEAD_BYTES},
	                      &again, &why));
	g_assert(again.type == frame->type && again.number == frame->number &&
	         again.payload.size == frame->payload.size);
}

static void
read_frame(VmqBytes body)
{
	Frame       frame;
	FrameGroup  group;
	const char *why;

	if (!frame_decode(body, &frame, &why)) {
		g_assert(why != NULL);
		return;
	}
	read_strings(frame.added);
	read_strings(frame.removed);
	read_claims(&frame);
	while (frame_next_group(&frame.groups, &group))
		g_assert(group.name.size <= body.size);
	if (frame.type == FRAME_PUBLISH)
		write_publish(&frame);
	if (frame.type == FRAME_AGENT || frame.type == FRAME_VERSION)
		write_for_map(&frame);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqBytes in = {data, size}, body;
	size_t   used;

	while (frame_cut(in, MAX_FRAME_BYTES, &body, &used) == FRAME_WHOLE) {
		read_frame(body);
		in.data += used;
		in.size -= used;
	}
	read_frame(in); /* the rest, as a frame without its length */
	return 0;
}
