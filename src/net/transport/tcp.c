/* SPDX-License-Identifier: Apache-2.0 */
/* tcp.c - the transport over a plain TCP connection */
#include "net/transport/tcp.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <unistd.h>

static ssize_t
tcp_read(Transport *tcp, void *into, size_t room)
{
	return recv(tcp->fd, into, room, 0);
}

/* For a single part send() is faster than sendmsg(). */
static ssize_t
tcp_write(Transport *tcp, const struct iovec *parts, int n)
{
	if (n == 1)
		return send(tcp->fd, parts[0].iov_base, parts[0].iov_len, MSG_NOSIGNAL);
	return sendmsg(
		tcp->fd,
		&(struct msghdr){.msg_iov = (struct iovec *) parts, .msg_iovlen = (size_t) n},
		MSG_NOSIGNAL);
}

static int
tcp_handshake(Transport *tcp)
{
	int       status = 0;
	socklen_t size = sizeof(status);

	/* A connection that was accepted may have bytes to read before its error. */
	if (tcp->wants_room)
		getsockopt(tcp->fd, SOL_SOCKET, SO_ERROR, &status, &size);
	return status;
}

static bool
tcp_is_at_end(Transport *tcp)
{
	char    byte;
	ssize_t n = recv(tcp->fd, &byte, 1, MSG_PEEK);

	return n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

size_t
tcp_get_unread(int fd)
{
	int n = 0;

	return ioctl(fd, FIONREAD, &n) == 0 ? (size_t) n : 0;
}

static bool
tcp_end(Transport *tcp)
{
	return shutdown(tcp->fd, SHUT_WR) == 0;
}

static void
tcp_close(Transport *tcp)
{
	close(tcp->fd);
	g_free(tcp);
}

static const TransportOps tcp_ops = {
	.read = tcp_read,
	.write = tcp_write,
	.handshake = tcp_handshake,
	.is_at_end = tcp_is_at_end,
	.end = tcp_end,
	.close = tcp_close,
};

/* A stream sends its output once a turn, so Nagle's algorithm would only add latency. */
void
tcp_set_no_delay(int fd)
{
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

Transport *
tcp_new(int fd)
{
	Transport *tcp = g_new(Transport, 1);

	*tcp = (Transport){.ops = &tcp_ops, .fd = fd};
	return tcp;
}

/*
 * The kernel accepts more only while so few bytes wait to be sent. By default it would take several
 * megabytes, which delay all that follows, and of which the owner of the stream knows nothing.
 */
#define NOT_SENT_BYTES (128 * 1024)

Transport *
tcp_connect(const Address *address)
{
	int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int bytes = NOT_SENT_BYTES;

	if (fd < 0)
		return NULL;
	tcp_set_no_delay(fd);
	setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
	if (connect(fd, (const struct sockaddr *) &address->storage, address->size) == 0 ||
	    errno == EINPROGRESS) {
		Transport *tcp = tcp_new(fd);

		tcp->wants_room = true;
		return tcp;
	}

	int status = errno;

	close(fd);
	errno = status;
	return NULL;
}
