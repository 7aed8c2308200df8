/* SPDX-License-Identifier: Apache-2.0 */
/* stream_ahead.c - shows an owner that does not read what is waiting for it */
#include "net/stream/stream_priv.h"

#include "net/transport/tcp.h"

/* A stream that has ended is left alone, as reading its end would close it before the owner has answered. */
static bool
has_unread(const VmqStream *stream)
{
	return stream->state == STREAM_OPEN && !stream->has_ended &&
	       (stream->transport->has_unread || tcp_get_unread(stream->transport->fd) > 0);
}

bool
stream_read_ahead(VmqStream *stream, size_t bytes)
{
	size_t before = SIZE_MAX;

	while (has_unread(stream) && buf_size(&stream->in) != before) {
		before = buf_size(&stream->in);
		if (before >= bytes)
			return false;
		if (!stream->reading)
			stream_receive(stream);
	}
	return true;
}

VmqBytes
stream_get_kept(const VmqStream *stream)
{
	return buf_bytes(&stream->in);
}

Buf *
stream_change_kept(VmqStream *stream)
{
	return &stream->in;
}
