/* SPDX-License-Identifier: Apache-2.0 */
/* stream_ahead.c - input that waits for the owner: whether there is any, and reading it out of turn */
#include "net/stream/stream_priv.h"

#include "net/transport/tcp.h"

#include <poll.h>

static bool
has_unreceived(const VmqStream *stream)
{
	return stream->transport != NULL &&
	       (stream->transport->has_unread || tcp_get_unread(stream->transport->fd) > 0);
}

/* Otherwise the kept bytes are only the beginning of a packet, which the owner has seen. */
static bool
has_kept_to_offer(const VmqStream *stream)
{
	return buf_size(&stream->in) > 0 && (!stream->reading || stream->later.phase_plus_1 != 0);
}

bool
stream_has_unread(const VmqStream *stream)
{
	return has_kept_to_offer(stream) || has_unreceived(stream);
}

bool
stream_is_half_closed(const VmqStream *stream)
{
	return stream->transport == NULL ||
	       poll(&(struct pollfd){stream->transport->fd, POLLRDHUP, 0}, 1, 0) > 0;
}

/* A dead stream offers its last bytes by itself, before on_closed(). */
static bool
is_read(const VmqStream *stream)
{
	return stream->reading && (stream->state == STREAM_OPEN || stream->state == STREAM_RESET);
}

void
stream_read_now(VmqStream *stream)
{
	if (is_read(stream) && has_kept_to_offer(stream))
		stream_offer_kept(stream);
	if (is_read(stream) && has_unreceived(stream))
		stream_receive(stream);
}

/* A stream that has ended is left alone, as reading its end would close it before the owner has answered. */
static bool
can_read_ahead(const VmqStream *stream)
{
	return stream->state == STREAM_OPEN && !stream->has_ended && has_unreceived(stream);
}

bool
stream_read_ahead(VmqStream *stream, size_t bytes)
{
	size_t before = SIZE_MAX;

	while (can_read_ahead(stream) && buf_size(&stream->in) != before) {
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
