/* SPDX-License-Identifier: Apache-2.0 */
/* stream_priv.h - the data of a stream, for the files stream*.c */
#pragma once

#include "net/stream/output.h"
#include "net/stream/stream.h"
#include "net/transport/transport.h"
#include "run/worker.h"

typedef enum {
	STREAM_CONNECTING,
	STREAM_OPEN,
	STREAM_RESET, /* nothing can be sent, but what has arrived is still read; it is not watched */
	STREAM_FINISHING,
	STREAM_DEAD,
} StreamState;

/* What a stream needs only for a handshake, a large packet or its end. It stays once it was needed. */
typedef struct {
	VmqStream *stream;
	Timer      deadline;
	void (*on_address)(void *data);                  /* NULL: nobody wants to know */
	void (*on_failure)(void *data, const char *why); /* the same, or it was called */
	VmqTls   *tls_if_offered; /* used if the other end begins TLS, or NULL */
	char     *socket_address; /* for transports above TCP; a proxy's stays here */
	GList     link;           /* in `finishing`; data NULL: it is not in there */
	InputPlan plan;           /* while the stream `has_plan` */
} StreamRare;

/* The fields that each write uses come first. */
struct VmqStream {
	Watch    watch;
	TurnTask flush; /* sends the output */
	Output   output;
	uint32_t max_read; /* of one read */
	uint8_t  state;    /* StreamState */
	bool     reading, drain_wanted;
	bool     freed             : 1;
	bool     has_ended         : 1; /* the other side ended the stream; bytes are unread */
	bool     was_refused       : 1; /* by a transport, such as TLS */
	bool     closed_waits      : 1; /* on_closed() comes when the owner reads again */
	bool     reads_after_reset : 1;
	bool     is_rationed       : 1;
	bool     is_bulk           : 1;
	bool     has_plan          : 1; /* from stream_expect_packet() to stream_take_packet() */
	bool     was_large         : 1; /* the last packet */
	bool     watches_ahead     : 1; /* see stream_watch_ahead() */

	const VmqCounter      *sent_counter; /* of bytes; NULL: none */
	const VmqStreamEvents *events;
	void                  *data;
	Transport             *transport; /* NULL once it is closed */
	Buf                    in;        /* bytes that the owner has not consumed */
	TurnTask               work;    /* the handshake, or reading what the transport has kept */
	TurnTask               later;   /* callbacks, or the end of the stream */
	const char            *why;     /* why the connection was lost, for on_closed() */
	char                  *address; /* of the other side */
	StreamRare            *rare;    /* NULL: not needed yet */
};

/* Reads once, and offers the bytes to the owner. */
void stream_receive(VmqStream *stream);

/* ---- stream_in.c ---- */

/* Returns where the next read goes: behind `in`, or into the worker's scratch if `in` is empty. */
uint8_t *stream_prepare_read(VmqStream *stream, size_t *room);

/* These give bytes to the owner, and keep in `in` what it does not consume. */
void stream_offer_new(VmqStream *stream, VmqBytes bytes);
void stream_offer_kept(VmqStream *stream);
