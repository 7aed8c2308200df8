/* SPDX-License-Identifier: Apache-2.0 */
/* tunnel.c - passes a link on to another process of this machine */
#include "link/tunnel.h"

#include <internal/stream.h>

/* One end is not read while so much waits for the other. */
#define UNSENT_BYTES ((size_t) 256 * 1024)

typedef struct Tunnel Tunnel;
typedef struct End    End;

struct End {
	Tunnel    *tunnel;
	VmqStream *stream;
	End       *other;
};

struct Tunnel {
	GPtrArray *tunnels;
	End        outer, inner;
};

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	const End *end = data;

	vmq_stream_write(end->other->stream, bytes);
	if (vmq_stream_get_unsent(end->other->stream) >= UNSENT_BYTES)
		vmq_stream_set_reading(end->stream, false);
	return bytes.size;
}

static void
on_connected(void *data)
{
	(void) data;
}

static void
on_drained(void *data)
{
	vmq_stream_set_reading(((const End *) data)->other->stream, true);
}

static void
on_closed(void *data, const char *why)
{
	const End *end = data;

	(void) why;
	vmq_stream_flush(end->other->stream);
	g_ptr_array_remove_fast(end->tunnel->tunnels, end->tunnel);
}

static const VmqStreamEvents events = {.on_bytes = on_bytes,
                                       .on_connected = on_connected,
                                       .on_closed = on_closed,
                                       .on_drained = on_drained};

void
tunnel_free(void *data)
{
	Tunnel *tunnel = data;

	vmq_stream_free(tunnel->outer.stream);
	vmq_stream_free(tunnel->inner.stream);
	g_free(tunnel);
}

void
tunnel_open(GPtrArray *tunnels, VmqStream *outer, VmqBytes hello, const char *address, VmqTls *tls)
{
	Tunnel *tunnel = g_new(Tunnel, 1);

	tunnel->tunnels = tunnels;
	tunnel->outer = (End){tunnel, outer, &tunnel->inner};
	tunnel->inner = (End){tunnel, vmq_stream_connect(address, &events, &tunnel->inner, NULL),
	                      &tunnel->outer};
	if (tunnel->inner.stream == NULL) {
		tunnel_free(tunnel);
		return;
	}
	vmq_stream_set_bulk(outer);
	vmq_stream_set_events(outer, &events, &tunnel->outer);
	vmq_stream_start_tls(tunnel->inner.stream, tls, VMQ_TLS_CONNECT);
	vmq_stream_write(tunnel->inner.stream, hello);
	g_ptr_array_add(tunnels, tunnel);
}
