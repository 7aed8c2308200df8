/* SPDX-License-Identifier: Apache-2.0 */
/* stream_progress.c - asks the kernel whether a stream's line is slow, idle or dead */
#include "net/stream/stream_priv.h"

#include "core/common/core.h"
#include "net/stream/progress.h"
#include "net/transport/tcp.h"

#include <linux/sockios.h>
#include <linux/tcp.h> /* the struct tcp_info of glibc lacks the counts of bytes */
#include <netinet/in.h>
#include <sys/ioctl.h>

/* Fewer unacknowledged bytes than this are no backlog, but are just on their way. */
#define BACKLOG_BYTES 2048

static bool
get_tcp_info(const VmqStream *stream, struct tcp_info *info)
{
	socklen_t size = sizeof(*info);

	*info = (struct tcp_info){0};
	return getsockopt(stream->watch.fd, IPPROTO_TCP, TCP_INFO, info, &size) == 0;
}

int64_t
vmq_stream_get_idle_ms(const VmqStream *stream)
{
	struct tcp_info info;

	if (vmq_stream_get_unsent(stream) > 0 || tcp_get_unread(stream->watch.fd) > 0 ||
	    !get_tcp_info(stream, &info))
		return 0;
	return MIN(info.tcpi_last_data_recv, info.tcpi_last_data_sent);
}

/* With so many unread bytes, TCP may be keeping the other side from sending more. */
#define BLOCKED_BYTES 4096

/* A sender that may be blocked counts as silent only if it does not acknowledge what it is sent. */
int64_t
stream_get_silence_ms(const VmqStream *stream)
{
	struct tcp_info info;

	if (!get_tcp_info(stream, &info))
		return 0;
	if (tcp_get_unread(stream->watch.fd) < BLOCKED_BYTES)
		return info.tcpi_last_data_recv;
	return info.tcpi_retransmits > 0 ? MIN(info.tcpi_last_data_recv, info.tcpi_last_ack_recv)
	                                 : 0;
}

static unsigned
get_kernel_output(const VmqStream *stream)
{
	int n = 0;

	return ioctl(stream->watch.fd, SIOCOUTQ, &n) == 0 ? (unsigned) n : 0;
}

uint64_t
stream_get_undelivered(const VmqStream *stream)
{
	return vmq_stream_get_unsent(stream) + get_kernel_output(stream);
}

uint64_t
stream_get_waiting(const VmqStream *stream)
{
	int n = 0;

	if (ioctl(stream->watch.fd, SIOCOUTQNSD, &n) != 0) /* a Unix socket */
		return stream_get_undelivered(stream);
	return vmq_stream_get_unsent(stream) + (unsigned) n;
}

/*
 * The stream's own counts would not do: TLS returns nothing before a record is whole, and a socket
 * accepts a large packet long before the line has carried it.
 */
void
vmq_stream_update_progress(const VmqStream *stream, VmqProgress *progress, bool counts_output)
{
	int64_t         now_ms = vmq_now_ms();
	ProgressSample  sample = {0};
	struct tcp_info info;

	if (get_tcp_info(stream, &info) && info.tcpi_bytes_received > 0) {
		/* A receiver that is full acknowledges no data, but still answers probes. */
		bool     is_full = info.tcpi_unacked == 0 && info.tcpi_notsent_bytes > 0;
		uint32_t out_idle_ms = is_full ? info.tcpi_last_data_sent : info.tcpi_last_ack_recv;

		sample.in.n_bytes = info.tcpi_bytes_received;
		sample.in.moved_ms = now_ms - info.tcpi_last_data_recv;
		sample.out = (ProgressFlow){info.tcpi_bytes_acked, now_ms - out_idle_ms};
		sample.has_backlog = counts_output && get_kernel_output(stream) >= BACKLOG_BYTES;
	} else { /* For a Unix socket, only the size of the incomplete packet is known. */
		sample.in = (ProgressFlow){buf_size(&stream->in), now_ms};
		if (progress->alive_ms > progress->moved_ms) /* so this is another packet */
			progress->n_in = 0;
	}
	progress_update(progress, &sample, core_limits()->min_transfer_rate);
}

void
stream_use_tcp_keepalive(const VmqStream *stream)
{
	setsockopt(stream->watch.fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
}

void
vmq_stream_set_handshake_timeout(VmqStream *stream, unsigned timeout_ms)
{
	g_assert(stream->state == STREAM_CONNECTING && stream->rare != NULL);
	worker_set_timer(worker_here(), &stream->rare->deadline, vmq_now_ms() + timeout_ms);
}
