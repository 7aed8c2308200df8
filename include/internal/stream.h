/* SPDX-License-Identifier: Apache-2.0 */
/* stream.h - additions to <vibemq/stream.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/conf.h>
#include <vibemq/stream.h>

#include <sys/socket.h>

/*
 * Tells --check-config that the plugin will listen at `address` because of its option `key`, which is not
 * copied. `type` is SOCK_STREAM or SOCK_DGRAM. Call it only in on_check, if vmq_checks_all() is true.
 */
VMQ_EXPORT void vmq_check_address(const VmqConf *conf, const char *key, const char *address,
                                  int type);

/*
 * The acceptor asks `has_room` before each connection, with the data of its VmqAcceptFunc. While the
 * answer is false, connections wait in the kernel's backlog, and it asks again every few milliseconds.
 */
VMQ_EXPORT void vmq_acceptor_set_gate(VmqAcceptor *acceptor, bool (*has_room)(void *data));

/*
 * Lets an acceptor of vmq_acceptor_new() listen at the host of this numeric address, too, with its own
 * port, if this machine has the address. A failure causes a warning. Call it before setting a gate.
 * The wildcard [::] means only IPv6 here, so it can be added to 0.0.0.0.
 */
VMQ_EXPORT void vmq_acceptor_add_address(VmqAcceptor *acceptor, const char *address);

/* Stops listening at all addresses but the first. */
VMQ_EXPORT void vmq_acceptor_remove_added(VmqAcceptor *acceptor);

/*
 * For how long a TCP connection has carried no data in either direction, which includes its time in
 * the backlog. 0 while bytes wait to be read or sent.
 */
VMQ_EXPORT int64_t vmq_stream_get_idle_ms(const VmqStream *stream);

/*
 * For a stream that carries the traffic of many clients. A stream is read once in a turn, and only 16 KiB
 * if it ends within a packet or publishers are throttled. This one is always read in large pieces.
 */
VMQ_EXPORT void vmq_stream_set_bulk(VmqStream *stream);

/* Replaces VMQ_TLS_HANDSHAKE_MS. Call it directly after vmq_stream_start_tls(). */
VMQ_EXPORT void vmq_stream_set_handshake_timeout(VmqStream *stream, unsigned timeout_ms);

/* What tells a slow line from a dead one (src/net/stream/progress.h). It is all zero for a new stream. */
typedef struct {
	int64_t  alive_ms; /* the last sign of life; the owner raises it for a whole packet */
	int64_t  moved_ms; /* when bytes last moved; later than alive_ms if they were too few */
	uint64_t n_in, n_out;
	bool     has_backlog; /* output waited for the line at the last update */
} VmqProgress;

/*
 * Raises `alive_ms` for the bytes that have moved since the last call, as far as
 * limits.min_transfer_rate allows. It costs one or two system calls.
 */
VMQ_EXPORT void vmq_stream_update_progress(const VmqStream *stream, VmqProgress *progress,
                                           bool counts_output);
