/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream.h - a connection as a stream of bytes in each direction
 *
 * A stream decides when to read and write, and keeps what has not been sent or consumed yet. How
 * the bytes travel is up to its transport (transport.h). Clients, links between nodes and
 * connections of plugins all use it.
 *
 * <vibemq/stream.h> has the functions that plugins may call, too. The functions here are only for
 * connections of clients: writing in place, sending large payloads without a copy, closing after
 * the last packet has arrived, and moving to another worker.
 *
 * Owner:   a connection, or a plugin.
 * Threads: one worker, except for the move to another one.
 * Memory:  an idle stream has no buffers.
 */
#pragma once

#include <vibemq/stream.h>

#include "base/buf.h"
#include "net/transport/address.h"
#include "net/stream/input.h"
#include "net/transport/transport.h"

#include <vibemq/metrics.h>

/* Over a connected, non-blocking TCP socket, which it takes over. */
VmqStream *stream_new(int fd, const Address *address);

/*
 * Puts a transport above the present one. Bytes come and go when its handshake is over, and then
 * on_connected() is called.
 */
void stream_wrap(VmqStream *stream, Transport *(*make)(Transport *lower, void *settings),
                 void      *settings);

/*
 * Calls on_address(data), with the data of the stream's events, when a proxy has told the address
 * of the client. It comes before on_connected(), and may close the stream.
 */
void stream_set_on_address(VmqStream *stream, void (*on_address)(void *data));

/*
 * Calls on_failure(data, why) once if a transport finds that the client has a fault, but not for a
 * health check. It may come long before on_closed(), and must not close the stream.
 */
void stream_set_on_failure(VmqStream *stream, void (*on_failure)(void *data, const char *why));

/* Whether the other side has begun the handshake of a transport, and has not finished it. */
bool stream_is_in_handshake(const VmqStream *stream);

/* After the handshake, for an owner that has a copy: vmq_stream_get_address() returns NULL then. */
void stream_forget_address(VmqStream *stream);

/*
 * The user name that the client's certificate gives it; NULL: none. Valid until the stream is
 * closed.
 */
const char *stream_get_user(const VmqStream *stream);

const TlsCredential *stream_get_credential(const VmqStream *stream); /* NULL: it has used none */

bool stream_may_be_remote(const VmqStream *stream);   /* through an HTTP proxy */
bool stream_is_foreign_page(const VmqStream *stream); /* see net/transport/websocket.h */

/* Returns NULL if the other end has shown none. It is valid until the stream is closed. */
const Certificate *stream_get_certificate(const VmqStream *stream);

/*
 * The owner gets all bytes that have arrived before on_closed(), even if the other side resets the connection
 * while the owner does not read. By default they are lost then, and on_closed() comes at once.
 */
void stream_read_after_reset(VmqStream *stream);

/* For a stream whose few bytes may cost much, as in a login: it is read with worker_run_rationed(). */
void stream_set_rationed(VmqStream *stream, bool is_rationed);

/* Lets the kernel probe the connection when it is idle, at the intervals of the system. */
void stream_use_tcp_keepalive(const VmqStream *stream);

/* Adds every byte that is sent to `counter`, which must live as long as the process. */
void stream_count_sent(VmqStream *stream, const VmqCounter *counter);

/* The most that one read takes. At first there is no limit: SIZE_MAX. */
void stream_set_max_read(VmqStream *stream, size_t bytes);

/*
 * Returns a buffer. Bytes that are appended to it are sent at the end of this turn or of a later
 * one. It is valid until the next call of stream_out(), which may send its contents.
 */
Buf *stream_out(VmqStream *stream);

/* Sends `bytes` without a copy; release(owner) is called when they are sent, or never will be. */
void stream_write_ref(VmqStream *stream, VmqBytes bytes, void *owner, GDestroyNotify release);

/*
 * Requests a call of on_drained() when all bytes have been sent. vmq_stream_write() includes this
 * request. The two functions above do not, as most of their callers do not need on_drained().
 */
void stream_want_drained(VmqStream *stream);

/* False once the connection is lost, also while the owner still gets bytes that came before. */
bool stream_is_open(const VmqStream *stream);

/* Whether the other side has closed or reset the connection, and at most `bytes` wait in the socket. */
bool stream_ends_within(const VmqStream *stream, size_t bytes);

/* Whether the other side has closed or reset the connection. This asks the kernel, so it needs no pause. */
bool stream_is_half_closed(const VmqStream *stream);

/* Whether input has arrived that the owner has not been offered yet, or has left because it does not read. */
bool stream_has_unread(const VmqStream *stream);

/* Reads once, unless the owner does not read. Not to be called in on_bytes() of any stream. */
void stream_read_now(VmqStream *stream);

/* For how long the other side has shown no sign of life, also while the owner does not read. 0: unknown. */
int64_t stream_get_silence_ms(const VmqStream *stream);

/* The bytes that are unsent, or that the kernel has and the other side has not taken yet. */
uint64_t stream_get_undelivered(const VmqStream *stream);

/* Those of them that the kernel has not sent yet either. Over a long distance, many others are on their way. */
uint64_t stream_get_waiting(const VmqStream *stream);

/* Whether a transport, such as TLS, ended the connection; on_closed() was told why. */
bool stream_was_refused(const VmqStream *stream);

/* The other side has ended the stream, and nothing is left to read. Not to be called in on_bytes(). */
bool stream_is_at_end(VmqStream *stream);

/*
 * For on_bytes(): the bytes that it does not consume are the beginning of a large packet. When the owner
 * is about to consume that packet, it must call stream_take_packet(). That returns the planned block,
 * which the owner then frees, or an empty buffer if the packet is in other memory.
 */
void stream_expect_packet(VmqStream *stream, InputPlan plan);
Buf  stream_take_packet(VmqStream *stream);

/* How many received bytes the owner has not consumed. */
size_t   stream_get_incomplete(const VmqStream *stream);
VmqBytes stream_get_kept(const VmqStream *stream); /* these bytes */

/*
 * While the owner does not read: receives until so many bytes are kept, and offers them to on_bytes(), which
 * must consume none. False: there are so many, and more are waiting.
 */
bool stream_read_ahead(VmqStream *stream, size_t bytes);

/* While the owner does not read: offers the kept bytes once more, as soon as others could be read. */
void stream_watch_ahead(VmqStream *stream);

/* The owner may remove packets from the kept bytes, but not in on_bytes(). */
Buf *stream_change_kept(VmqStream *stream);

/*
 * Sends all waiting bytes and ends the stream. When the other side has ended it, too, or after
 * STREAM_LINGER_MS, the stream is closed and frees itself. Without this wait the kernel would
 * answer late bytes with a reset, and the other side might never read our last packet. No callback
 * is called any more.
 */
#define STREAM_LINGER_MS 1000
void stream_finish(VmqStream *stream);

/* The most streams of a worker that may wait so. Callers of stream_finish() use streams_cut(). */
#define STREAM_LINGER_MOST 64

/* Closes the longest waiting streams until `most` are left. Returns how many it closed. */
unsigned streams_cut(unsigned most);

/* The move to another worker. In between, the stream belongs to none. */
void stream_leave(VmqStream *stream);
void stream_arrive(VmqStream *stream);
