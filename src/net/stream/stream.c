/* SPDX-License-Identifier: Apache-2.0 */
/* stream.c - a connection as a stream of bytes in each direction */
#include "net/stream/stream_priv.h"

#include "base/clock.h"
#include "base/container.h"
#include "base/metrics.h"
#include "core/memory/memory.h"
#include "net/stream/output.h"
#include "net/tls/tls.h"
#include "net/transport/tcp.h"
#include "run/worker.h"

#include <errno.h>
#include <gio/gio.h>
#include <sys/epoll.h>
#include <sys/socket.h>

/*
 * Bytes are sent at the end of the turn. From this size on they are sent at once: that is one more
 * system call, but touches less memory. With one more message of up to 4 KiB the size is still
 * below 64 KiB, which the kernel takes in one piece.
 */
#define FLUSH_AT (60 * 1024)

/* worker.h: WORKER_STEPS are about a millisecond. */
#define NS_PER_STEP (1000000 / WORKER_STEPS)

/* Streams without an owner that still send their last bytes; the oldest comes first. */
static _Thread_local GQueue finishing = G_QUEUE_INIT;

static void
free_output(VmqStream *stream)
{
	worker_give_buf(worker_here(), &stream->output.copied);
	output_clear_refs(&stream->output);
}

static void
close_transport(VmqStream *stream)
{
	if (stream->transport == NULL)
		return;
	worker_unwatch(worker_here(), &stream->watch);
	stream->watch.fd = -1;
	stream->transport->ops->close(g_steal_pointer(&stream->transport));
	worker_cancel(worker_here(), &stream->flush);
	worker_cancel(worker_here(), &stream->work);
	if (stream->rare != NULL)
		worker_stop_timer(worker_here(), &stream->rare->deadline);
	free_output(stream);
}

static void
report_failure(VmqStream *stream)
{
	if (stream->transport == NULL || stream->transport->trouble != TROUBLE_FAILED ||
	    stream->transport->why == NULL || stream->rare->on_failure == NULL)
		return;
	stream->rare->on_failure(stream->data, stream->transport->why);
	stream->rare->on_failure = NULL;
}

/* The connection is lost. The owner is told at the end of the turn. */
static void
die(VmqStream *stream, const char *why)
{
	if (stream->state == STREAM_DEAD)
		return;

	bool has_owner = stream->state != STREAM_FINISHING;

	if (has_owner)
		report_failure(stream);
	stream->state = STREAM_DEAD;
	stream->why = why;
	stream->was_refused = stream->transport != NULL && stream->transport->why != NULL;
	close_transport(stream);
	if (has_owner)
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	else
		vmq_stream_free(stream);
}

static void
on_deadline(Timer *timer)
{
	VmqStream *stream = container_of(timer, StreamRare, deadline)->stream;

	die(stream, stream->state == STREAM_CONNECTING ? "the TLS handshake took too long"
	                                               : "not closed in time");
}

static StreamRare *
need_rare(VmqStream *stream)
{
	if (stream->rare == NULL)
		stream->rare = g_memdup2(&(StreamRare){stream, .deadline.func = on_deadline},
		                         sizeof(StreamRare));
	return stream->rare;
}

/* Nothing can be sent any more. The kernel keeps what has arrived until the socket is closed. */
static void
on_reset(VmqStream *stream, const char *why)
{
	if (stream->state != STREAM_OPEN || !stream->reads_after_reset) {
		die(stream, why);
		return;
	}
	stream->state = STREAM_RESET;
	stream->why = why;
	worker_unwatch(worker_here(), &stream->watch);
	shutdown(stream->watch.fd, SHUT_RD); /* so that no read has to wait */
	worker_cancel(worker_here(), &stream->flush);
	free_output(stream);
	worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
}

/* ---- sending ---- */

size_t
vmq_stream_get_unsent(const VmqStream *stream)
{
	return output_size(&stream->output) +
	       (stream->transport != NULL ? stream->transport->unsent : 0);
}

bool
stream_is_open(const VmqStream *stream)
{
	return stream->state == STREAM_OPEN;
}

bool
stream_ends_within(const VmqStream *stream, size_t bytes)
{
	return stream->state == STREAM_DEAD ||
	       ((stream->has_ended || stream->state == STREAM_RESET) &&
	        tcp_get_unread(stream->transport->fd) <= bytes);
}

bool
stream_was_refused(const VmqStream *stream)
{
	return stream->was_refused;
}

bool
stream_is_at_end(VmqStream *stream)
{
	return buf_size(&stream->in) == 0 &&
	       (stream->transport == NULL || stream->transport->ops->is_at_end(stream->transport));
}

size_t
stream_get_incomplete(const VmqStream *stream)
{
	return buf_size(&stream->in);
}

uint64_t
vmq_stream_get_sent(const VmqStream *stream)
{
	return stream->output.n_sent;
}

static inline void
want_flush(VmqStream *stream)
{
	if (stream->state == STREAM_OPEN && !(stream->watch.events & EPOLLOUT))
		worker_at_turn_end(worker_here(), TURN_FLUSH, &stream->flush);
}

Buf *
stream_out(VmqStream *stream)
{
	Buf *copied = &stream->output.copied;

	if (buf_size(copied) >= FLUSH_AT && !(stream->watch.events & EPOLLOUT))
		vmq_stream_flush(stream);
	if (copied->room == 0)
		*copied = worker_take_buf(worker_here());
	want_flush(stream);
	return copied;
}

void
stream_want_drained(VmqStream *stream)
{
	stream->drain_wanted = true;
}

void
vmq_stream_write(VmqStream *stream, VmqBytes bytes)
{
	if (stream->state != STREAM_CONNECTING && stream->state != STREAM_OPEN)
		return;
	buf_append_bytes(stream_out(stream), bytes);
	stream_want_drained(stream);
}

void
stream_write_ref(VmqStream *stream, VmqBytes bytes, void *owner, GDestroyNotify release)
{
	if (stream->state != STREAM_OPEN) {
		release(owner);
		return;
	}
	output_add_ref(&stream->output, bytes, owner, release);
	want_flush(stream);
}

static void
set_events(VmqStream *stream)
{
	uint32_t events = 0;

	if (stream->state == STREAM_CONNECTING)
		events = stream->transport->wants_room ? EPOLLOUT : EPOLLIN;
	else if (vmq_stream_get_unsent(stream) > 0)
		events = EPOLLOUT;
	if (stream->state == STREAM_FINISHING || (stream->state == STREAM_OPEN && stream->reading))
		events |= EPOLLIN;
	else if (stream->state == STREAM_OPEN && !stream->has_ended)
		events |= EPOLLRDHUP | (stream->watches_ahead ? EPOLLIN : 0);
	worker_rewatch(worker_here(), &stream->watch, events);
}

static void
on_all_sent(VmqStream *stream)
{
	free_output(stream);
	if (stream->state == STREAM_FINISHING) {
		if (!stream->transport->ops->end(stream->transport))
			die(stream, "connection lost");
		return;
	}
	if (stream->drain_wanted && stream->events != NULL && stream->events->on_drained != NULL)
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	else
		stream->drain_wanted = false;
}

/* A transport may know more than errno says. */
static const char *
reason(const VmqStream *stream, int status)
{
	return stream->transport->why != NULL ? stream->transport->why : g_strerror(status);
}

static void
send_output(VmqStream *stream)
{
	while (vmq_stream_get_unsent(stream) > 0) {
		struct iovec parts[OUTPUT_MAX_PARTS];
		int          n = output_parts(&stream->output, parts);
		ssize_t      size = stream->transport->ops->write(stream->transport, parts, n);

		if (size >= 0) {
			if (stream->sent_counter != NULL)
				metrics_add(*stream->sent_counter, size);
			output_consume(&stream->output, (size_t) size);
		} else if (errno == EAGAIN) {
			set_events(stream);
			return;
		} else if (errno != EINTR) {
			on_reset(stream, reason(stream, errno));
			return;
		}
	}
	set_events(stream);
	on_all_sent(stream);
}

void
vmq_stream_flush(VmqStream *stream)
{
	if (stream->state == STREAM_OPEN && vmq_stream_get_unsent(stream) > 0)
		send_output(stream);
}

static void
on_flush(TurnTask *task)
{
	vmq_stream_flush(container_of(task, VmqStream, flush));
}

/* ---- receiving ---- */

void
stream_expect_packet(VmqStream *stream, InputPlan plan)
{
	need_rare(stream)->plan = plan;
	stream->has_plan = true;
}

/* The transport has bytes of which the descriptor knows nothing, or answers of its own to send. */
static void
look_at_transport(VmqStream *stream)
{
	if (stream->state == STREAM_RESET)
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	if (stream->state != STREAM_OPEN)
		return;
	if (stream->transport->unsent > 0)
		want_flush(stream);
	if (stream->transport->has_unread && stream->reading)
		worker_at_turn_end(worker_here(), TURN_WORK, &stream->work);
}

/*
 * While memory is short, offers the kept bytes again, so that the owner can stop reading before a
 * large buffer grows. Returns whether the stream is still to be read.
 */
static bool
ask_owner_before_growing(VmqStream *stream)
{
	if (!memory_is_short() || stream->state != STREAM_OPEN ||
	    buf_size(&stream->in) < MEMORY_SHORT_BYTES)
		return true;
	stream_offer_kept(stream);
	return stream->state == STREAM_OPEN && stream->reading;
}

void
stream_receive(VmqStream *stream)
{
	if (!ask_owner_before_growing(stream))
		return;

	bool     is_empty = buf_size(&stream->in) == 0;
	size_t   room;
	uint8_t *into = stream_prepare_read(stream, &room);
	ssize_t size = stream->transport->ops->read(stream->transport, into, room);

	if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
		look_at_transport(stream);
		return;
	}
	if (size <= 0 && stream->state == STREAM_RESET) {
		die(stream, stream->why);
	} else if (size <= 0) {
		die(stream, size == 0 ? "end of stream" : reason(stream, errno));
	} else if (stream->state == STREAM_FINISHING) {
		return; /* the stream has no owner any more */
	} else if (is_empty) {
		stream_offer_new(stream, (VmqBytes){into, (size_t) size});
	} else {
		buf_added(&stream->in, (size_t) size);
		stream_offer_kept(stream);
	}
	look_at_transport(stream);
}

/* As TransportOps.handshake. */
static int
continue_handshake(VmqStream *stream)
{
	StreamRare *rare = need_rare(stream);

	if (rare->tls_if_offered != NULL) {
		uint8_t first;
		ssize_t n = recv(stream->transport->fd, &first, 1, MSG_PEEK);

		if (n <= 0)
			return n == 0 ? ECONNRESET : errno;
		if (first == TLS_FIRST_BYTE)
			stream->transport = tls_accept(stream->transport, rare->tls_if_offered);
		g_clear_pointer(&rare->tls_if_offered, vmq_tls_free);
	}
	return stream->transport->ops->handshake(stream->transport);
}

/* The header of a proxy comes first, and TLS costs much: the owner may close the stream before it. */
static void
note_address(VmqStream *stream)
{
	const char *address = stream->transport->address;

	if (address == NULL || g_str_equal(address, stream->address))
		return;
	g_free(stream->address);
	stream->address = g_strdup(address);
	if (stream->rare->on_address != NULL)
		stream->rare->on_address(stream->data);
}

static void
continue_connecting(VmqStream *stream)
{
	int status = continue_handshake(stream);

	note_address(stream);
	if (stream->state != STREAM_CONNECTING)
		return;
	report_failure(stream);
	if (status == EAGAIN) {
		set_events(stream);
		if (stream->transport->has_unread)
			worker_at_turn_end(worker_here(), TURN_WORK, &stream->work);
		return;
	}
	if (status != 0) {
		die(stream, reason(stream, status));
		return;
	}
	worker_stop_timer(worker_here(), &stream->rare->deadline);
	stream->state = STREAM_OPEN;
	set_events(stream);
	if (stream->events->on_connected != NULL)
		stream->events->on_connected(stream->data);
	if (stream->state == STREAM_OPEN && vmq_stream_get_unsent(stream) > 0)
		want_flush(stream);
	look_at_transport(stream);
}

/* A handshake of TLS takes about half a millisecond: each turn does as many as it has steps for. */
static void
on_work(TurnTask *task)
{
	VmqStream *stream = container_of(task, VmqStream, work);
	int64_t    began_ns = clock_monotonic_ns();

	if (stream->state == STREAM_CONNECTING)
		continue_connecting(stream);
	else if ((stream->state == STREAM_OPEN || stream->state == STREAM_RESET) && stream->reading)
		stream_receive(stream);
	worker_take_steps(worker_here(),
	                  (unsigned) ((clock_monotonic_ns() - began_ns) / NS_PER_STEP));
}

/*
 * The other side has ended the stream while its owner does not read. Bytes that came before are
 * kept for it.
 */
static void
on_end_while_not_reading(VmqStream *stream)
{
	if (stream_is_at_end(stream)) {
		die(stream, "end of stream");
		return;
	}
	stream->has_ended = true;
	set_events(stream);
}

static void
on_ration(void *stream)
{
	stream_receive(stream);
}

void
stream_set_rationed(VmqStream *stream, bool is_rationed)
{
	stream->is_rationed = is_rationed;
}

void
stream_watch_ahead(VmqStream *stream)
{
	stream->watches_ahead = true;
	if (stream->state == STREAM_OPEN)
		set_events(stream);
}

static void
on_more_while_not_reading(VmqStream *stream)
{
	stream->watches_ahead = false;
	set_events(stream);
	stream_offer_kept(stream);
}

static void
on_ready(Watch *watch, uint32_t events)
{
	VmqStream *stream = (VmqStream *) watch;

	if (stream->state == STREAM_CONNECTING) {
		/* Its turn may come late, and the worker would spin while it is ready. */
		worker_rewatch(worker_here(), watch, 0);
		worker_at_turn_end(worker_here(), TURN_WORK, &stream->work);
		return;
	}
	if (events & EPOLLOUT)
		send_output(stream);

	bool wants = stream->reading || stream->state == STREAM_FINISHING;

	if (stream->state == STREAM_DEAD || stream->state == STREAM_RESET ||
	    !(events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)))
		return;
	if (wants && stream->is_rationed)
		worker_run_rationed(worker_here(), on_ration, stream);
	else if (wants)
		stream_receive(stream);
	else if (events & (EPOLLHUP | EPOLLERR))
		on_reset(stream, "connection reset");
	else if (events & EPOLLRDHUP)
		on_end_while_not_reading(stream);
	else if (stream->watches_ahead)
		on_more_while_not_reading(stream);
}

void
vmq_stream_set_reading(VmqStream *stream, bool reading)
{
	if (stream->reading == reading)
		return;
	stream->reading = reading;
	stream->watches_ahead = false;
	if (reading && (stream->closed_waits || stream->state == STREAM_RESET)) {
		stream->closed_waits = false;
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	}
	if (stream->state != STREAM_OPEN)
		return;
	set_events(stream);
	if (reading && buf_size(&stream->in) > 0)
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	look_at_transport(stream);
}

/* ---- creating, moving and closing ---- */

static void
on_free(TurnTask *task)
{
	VmqStream *stream = container_of(task, VmqStream, later);

	buf_free(&stream->in);
	buf_free(&stream->output.copied); /* written after the connection was lost */
	if (stream->rare != NULL) {
		vmq_tls_free(stream->rare->tls_if_offered);
		g_free(stream->rare->socket_address);
	}
	g_free(stream->rare);
	g_free(stream->address);
	g_free(stream);
}

/*
 * The connection is lost, but bytes that came before may be left. A client may send everything at
 * once and leave, so its owner gets them first. If it stops reading in between, on_closed() waits
 * until it reads again.
 */
static void
tell_closed(VmqStream *stream)
{
	if (stream->reading && buf_size(&stream->in) > 0) {
		stream_offer_kept(stream);
		stream->closed_waits = !stream->reading;
		if (stream->freed || stream->closed_waits)
			return;
	}
	stream->events->on_closed(stream->data, stream->why);
}

/* There are no events any more, so the stream goes on by itself whenever its owner reads. */
static void
go_on_after_reset(VmqStream *stream)
{
	if (stream->drain_wanted) { /* the owner may be waiting for that before it reads */
		stream->drain_wanted = false;
		if (stream->events->on_drained != NULL)
			stream->events->on_drained(stream->data);
	}
	if (stream->state == STREAM_RESET && stream->reading && buf_size(&stream->in) > 0)
		stream_offer_kept(stream);
	if (stream->state != STREAM_RESET)
		return;
	if (stream->reading)
		worker_at_turn_end(worker_here(), TURN_WORK, &stream->work);
	else if (stream_is_at_end(stream))
		die(stream, stream->why);
}

static void
on_later(TurnTask *task)
{
	VmqStream *stream = container_of(task, VmqStream, later);

	if (stream->state == STREAM_DEAD) {
		tell_closed(stream);
		return;
	}
	if (stream->state == STREAM_RESET) {
		go_on_after_reset(stream);
		return;
	}
	if (stream->drain_wanted && vmq_stream_get_unsent(stream) == 0) {
		stream->drain_wanted = false;
		if (stream->events->on_drained != NULL)
			stream->events->on_drained(stream->data);
	}
	if (stream->state == STREAM_OPEN && stream->reading && buf_size(&stream->in) > 0)
		stream_offer_kept(stream);
}

static VmqStream *
stream_over(Transport *transport, const Address *address)
{
	VmqStream *stream = g_new0(VmqStream, 1);
	char       text[ADDRESS_TEXT_BYTES];

	stream->transport = transport;
	stream->watch = (Watch){.fd = transport->fd, .on_ready = on_ready};
	stream->flush.run = on_flush;
	stream->work.run = on_work;
	stream->later.run = on_later;
	address_format(address, text);
	stream->address = g_strdup(text);
	stream->reading = true;
	stream->max_read = UINT32_MAX;
	stream->state = STREAM_OPEN;
	return stream;
}

VmqStream *
stream_new(int fd, const Address *address)
{
	return stream_over(tcp_new(fd), address);
}

void
stream_wrap(VmqStream *stream, Transport *(*make)(Transport *lower, void *settings), void *settings)
{
	if (need_rare(stream)->socket_address == NULL)
		stream->transport->address = stream->rare->socket_address =
			g_strdup(stream->address);
	stream->transport = make(stream->transport, settings);
	stream->state = STREAM_CONNECTING;
	set_events(stream);
}

void
vmq_stream_start_tls(VmqStream *stream, VmqTls *tls, VmqTlsRole role)
{
	if (role == VMQ_TLS_ACCEPT_OR_PLAIN) {
		need_rare(stream)->tls_if_offered = tls_context_ref(tls);
		stream->state = STREAM_CONNECTING;
		set_events(stream);
	} else {
		stream_wrap(stream, role == VMQ_TLS_CONNECT ? tls_connect : tls_accept, tls);
	}
	worker_set_timer(worker_here(), &stream->rare->deadline,
	                 vmq_now_ms() + VMQ_TLS_HANDSHAKE_MS);
}

const char *
stream_get_user(const VmqStream *stream)
{
	return stream->transport != NULL ? stream->transport->user : NULL;
}

const Certificate *
stream_get_certificate(const VmqStream *stream)
{
	return stream->transport != NULL ? transport_get_certificate(stream->transport) : NULL;
}

const TlsCredential *
stream_get_credential(const VmqStream *stream)
{
	return stream->transport != NULL ? stream->transport->credential : NULL;
}

bool
stream_may_be_remote(const VmqStream *stream)
{
	return stream->transport != NULL && stream->transport->may_be_remote;
}

bool
stream_is_foreign_page(const VmqStream *stream)
{
	return stream->transport != NULL && stream->transport->is_foreign_page;
}

const char *
vmq_stream_get_key_name(const VmqStream *stream)
{
	return stream_get_user(stream);
}

void
vmq_stream_set_events(VmqStream *stream, const VmqStreamEvents *events, void *data)
{
	stream->events = events;
	stream->data = data;
}

void
stream_set_on_address(VmqStream *stream, void (*on_address)(void *data))
{
	if (stream->state == STREAM_CONNECTING)
		need_rare(stream)->on_address = on_address;
}

void
stream_set_on_failure(VmqStream *stream, void (*on_failure)(void *data, const char *why))
{
	if (stream->state == STREAM_CONNECTING)
		need_rare(stream)->on_failure = on_failure;
}

bool
stream_is_in_handshake(const VmqStream *stream)
{
	return stream->state == STREAM_CONNECTING &&
	       stream->transport->trouble == TROUBLE_UNFINISHED;
}

void
stream_read_after_reset(VmqStream *stream)
{
	stream->reads_after_reset = true;
}

void
stream_leave(VmqStream *stream)
{
	worker_unwatch(worker_here(), &stream->watch);
	worker_cancel(worker_here(), &stream->flush);
	worker_cancel(worker_here(), &stream->work);
	worker_cancel(worker_here(), &stream->later);
}

void
stream_arrive(VmqStream *stream)
{
	bool is_lost = stream->state == STREAM_DEAD || stream->state == STREAM_RESET;

	if (is_lost || buf_size(&stream->in) > 0)
		worker_at_turn_end(worker_here(), TURN_POST, &stream->later);
	if (is_lost)
		return;
	worker_watch(worker_here(), &stream->watch, EPOLLIN);
	if (vmq_stream_get_unsent(stream) > 0)
		want_flush(stream);
	set_events(stream);
	look_at_transport(stream);
}

VmqStream *
vmq_stream_connect(const char *address, const VmqStreamEvents *events, void *data, GError **error)
{
	Address parsed;

	if (!address_parse(address, &parsed, error))
		return NULL;

	Transport *transport = tcp_connect(&parsed);

	if (transport == NULL) {
		g_set_error(error, G_IO_ERROR, g_io_error_from_errno(errno), "%s: %s", address,
		            g_strerror(errno));
		return NULL;
	}

	VmqStream *stream = stream_over(transport, &parsed);

	stream->state = STREAM_CONNECTING;
	vmq_stream_set_events(stream, events, data);
	worker_watch(worker_here(), &stream->watch, EPOLLOUT);
	return stream;
}

const char *
vmq_stream_get_address(const VmqStream *stream)
{
	return stream->address;
}

void
stream_forget_address(VmqStream *stream)
{
	g_clear_pointer(&stream->address, g_free);
}

void
stream_count_sent(VmqStream *stream, const VmqCounter *counter)
{
	stream->sent_counter = counter;
}

void
stream_set_max_read(VmqStream *stream, size_t bytes)
{
	stream->max_read = (uint32_t) MIN(bytes, UINT32_MAX);
}

void
stream_finish(VmqStream *stream)
{
	if (stream->state != STREAM_OPEN) {
		vmq_stream_free(stream);
		return;
	}
	worker_cancel(worker_here(), &stream->later);
	stream->state = STREAM_FINISHING;
	need_rare(stream)->link.data = stream;
	g_queue_push_tail_link(&finishing, &stream->rare->link);
	worker_set_timer(worker_here(), &stream->rare->deadline, vmq_now_ms() + STREAM_LINGER_MS);
	worker_cancel(worker_here(), &stream->flush);
	send_output(stream);
	if (stream->state == STREAM_FINISHING)
		set_events(stream);
}

void
vmq_stream_free(VmqStream *stream)
{
	if (stream == NULL || stream->freed)
		return;
	stream->freed = true;
	stream->state = STREAM_DEAD;
	if (stream->rare != NULL && stream->rare->link.data != NULL)
		g_queue_unlink(&finishing, &stream->rare->link);
	close_transport(stream);
	worker_cancel(worker_here(), &stream->later);
	stream->later.run = on_free;
	worker_at_turn_end(worker_here(), TURN_FREE, &stream->later);
}

unsigned
streams_cut(unsigned most)
{
	unsigned n = 0;

	for (; finishing.length > most; n++)
		vmq_stream_free(finishing.head->data);
	return n;
}
