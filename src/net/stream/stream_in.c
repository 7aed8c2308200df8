/* SPDX-License-Identifier: Apache-2.0 */
/* stream_in.c - where a stream reads to, and the bytes that its owner has not consumed */
#include "net/stream/stream_priv.h"

#include "core/memory/memory.h"
#include "net/transport/tcp.h"

/* A large packet is probably followed by another one. The next read is so small, as it has to be copied. */
#define HEAD_BYTES 4096

static InputPlan
get_plan(const VmqStream *stream)
{
	return stream->has_plan ? stream->rare->plan : (InputPlan){0};
}

uint8_t *
stream_prepare_read(VmqStream *stream, size_t *room)
{
	/* While memory is short, reads are small: each stream reads once before it can be paused. */
	size_t most = memory_bound(stream->max_read), kept = buf_size(&stream->in);
	size_t usual =
		stream->is_bulk ? (size_t) WORKER_SCRATCH_BYTES : worker_read_bytes(worker_here());

	if (kept == 0) {
		*room = MIN(stream->was_large ? HEAD_BYTES : usual, most);
		stream->was_large = false;
		return worker_scratch(worker_here());
	}
	if (kept < get_plan(stream).size) {
		size_t unread = tcp_get_unread(stream->transport->fd);
		size_t space = input_reserve(&stream->in, get_plan(stream), MIN(unread, most));

		most = MIN(most, space);
	} else if (!stream->is_bulk) {
		usual = INPUT_LEAST_BYTES;
	}
	*room = MIN(MAX(usual, kept), most);
	return buf_reserve(&stream->in, *room);
}

void
stream_offer_new(VmqStream *stream, VmqBytes bytes)
{
	size_t used = stream->events->on_bytes(stream->data, bytes);

	if (used < bytes.size && stream->state != STREAM_DEAD)
		buf_append(&stream->in, bytes.data + used, bytes.size - used);
}

void
stream_offer_kept(VmqStream *stream)
{
	size_t used = stream->events->on_bytes(stream->data, buf_bytes(&stream->in));

	/* The buffer is empty already if the owner has taken it. */
	if (used >= buf_size(&stream->in))
		buf_free(&stream->in);
	else
		buf_consume(&stream->in, used);
}

Buf
stream_take_packet(VmqStream *stream)
{
	Buf block = {0};

	if (input_is_complete(&stream->in, get_plan(stream))) {
		block = stream->in;
		stream->in = (Buf){0};
	}
	stream->has_plan = false;
	stream->was_large = true;
	return block;
}
