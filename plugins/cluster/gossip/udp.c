/* SPDX-License-Identifier: Apache-2.0 */
/* udp.c - the socket for gossip */
#include "gossip/udp.h"

#include "gossip/datagram.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

#include <arpa/inet.h>
#include <errno.h>
#include <gio/gio.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* It must follow <netinet/in.h>. */
#include <linux/in6.h>

/* Several nodes may send their largest datagrams at the same moment. */
#define RECEIVE_BUFFER_BYTES (4 * 1024 * 1024)

#define DATAGRAMS_PER_TURN 64

struct Udp {
	int       fd;
	VmqWatch *watch;
	UdpFunc   on_datagram;
	void     *data;
	Udp      *ipv6; /* from udp_set_ipv6(), or NULL */
	uint8_t   buffer[DATAGRAM_MAX_BYTES + 1];
};

typedef struct {
	struct sockaddr_storage storage;
	socklen_t               size;
} SocketAddress;

static SocketAddress
to_socket(const NodeAddress *address)
{
	SocketAddress to = {.size = sizeof(struct sockaddr_in)};

	if (address->ip_version == 4) {
		struct sockaddr_in *in = (struct sockaddr_in *) &to.storage;

		in->sin_family = AF_INET;
		in->sin_port = htons(address->port);
		memcpy(&in->sin_addr, address->ip, 4);
	} else {
		struct sockaddr_in6 *in6 = (struct sockaddr_in6 *) &to.storage;

		in6->sin6_family = AF_INET6;
		in6->sin6_port = htons(address->port);
		memcpy(&in6->sin6_addr, address->ip, 16);
		to.size = sizeof(*in6);
	}
	return to;
}

static void
on_ready(int fd, VmqIo ready, void *data)
{
	Udp *udp = data;

	(void) ready;
	for (unsigned i = 0; i < DATAGRAMS_PER_TURN; i++) {
		SocketAddress from = {.size = sizeof(from.storage)};
		ssize_t       size = recvfrom(fd, udp->buffer, sizeof(udp->buffer), 0,
		                              (struct sockaddr *) &from.storage, &from.size);

		/* Other errors are about datagrams that were sent before, which may get lost. */
		if (size < 0 && errno == EAGAIN)
			return;
		if (size < 0 || (size_t) size > DATAGRAM_MAX_BYTES)
			continue;

		NodeAddress address = node_address_from_socket((struct sockaddr *) &from.storage);

		udp->on_datagram((VmqBytes){udp->buffer, (size_t) size}, &address, udp->data);
	}
}

void
udp_send(Udp *udp, VmqBytes datagram, const NodeAddress *address)
{
	SocketAddress to = to_socket(address);

	if (address->ip_version == 6 && udp->ipv6 != NULL)
		udp = udp->ipv6;
	if (sendto(udp->fd, datagram.data, datagram.size, MSG_NOSIGNAL,
	           (struct sockaddr *) &to.storage, to.size) >= 0)
		return;

	char text[NODE_ADDRESS_BYTES];

	node_address_format(address, text);
	vmq_debug("gossip", "cannot send to %s: %s", text, g_strerror(errno));
}

/* With privacy extensions, the kernel would send from a temporary IPv6 address, which soon expires. */
static int
new_socket(int family)
{
	int fd = socket(family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd >= 0 && family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &(int){IPV6_PREFER_SRC_PUBLIC},
		           sizeof(int));
	return fd;
}

static int
open_socket(const NodeAddress *address, int ipv6_only)
{
	SocketAddress at = to_socket(address);
	int           fd = new_socket(at.storage.ss_family);
	int buffer_bytes = RECEIVE_BUFFER_BYTES;

	if (fd < 0)
		return -1;
	/* The system may allow less. */
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof(buffer_bytes));
	if (ipv6_only)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &ipv6_only, sizeof(ipv6_only));
	if (bind(fd, (struct sockaddr *) &at.storage, at.size) == 0)
		return fd;
	close(fd);
	return -1;
}

static Udp *
listen_at(const char *text, bool ipv6_only, UdpFunc on_datagram, void *data, GError **error)
{
	NodeAddress address;

	if (!node_address_parse(text, &address)) {
		g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
		            "\"%s\" is not a numeric address like 0.0.0.0:7946 or [::]:7946", text);
		return NULL;
	}

	int fd = open_socket(&address, ipv6_only);

	if (fd < 0) {
		g_set_error(error, G_IO_ERROR, g_io_error_from_errno(errno),
		            "cannot listen for gossip on %s: %s", text, g_strerror(errno));
		return NULL;
	}

	Udp *udp = g_new0(Udp, 1);

	udp->fd = fd;
	udp->on_datagram = on_datagram;
	udp->data = data;
	udp->watch = vmq_watch_new(fd, VMQ_IO_READ, on_ready, udp);
	return udp;
}

Udp *
udp_new(const char *text, UdpFunc on_datagram, void *data, GError **error)
{
	return listen_at(text, false, on_datagram, data, error);
}

void
udp_set_ipv6(Udp *udp, bool is_open)
{
	g_autofree char *text = g_strdup_printf("[::]:%u", udp_get_address(udp).port);
	g_autoptr(GError) error = NULL;

	udp_free(udp->ipv6);
	udp->ipv6 = is_open ? listen_at(text, true, udp->on_datagram, udp->data, &error) : NULL;
	if (error != NULL)
		vmq_warn("cluster", "%s; no node reaches this one by IPv6 until it is restarted",
		         error->message);
}

void
udp_free(Udp *udp)
{
	if (udp == NULL)
		return;
	udp_free(udp->ipv6);
	vmq_watch_free(udp->watch);
	close(udp->fd);
	g_free(udp);
}

static NodeAddress
own_address(int fd)
{
	SocketAddress at = {.size = sizeof(at.storage)};

	getsockname(fd, (struct sockaddr *) &at.storage, &at.size);
	return node_address_from_socket((struct sockaddr *) &at.storage);
}

NodeAddress
udp_get_address(const Udp *udp)
{
	return own_address(udp->fd);
}

/* Connecting a UDP socket sends nothing, but the system chooses the route. */
bool
udp_route_address(const NodeAddress *to, NodeAddress *from)
{
	SocketAddress there = to_socket(to);
	int           fd = new_socket(there.storage.ss_family);

	if (fd < 0)
		return false;

	bool found = connect(fd, (struct sockaddr *) &there.storage, there.size) == 0;

	if (found)
		*from = own_address(fd);
	close(fd);
	return found;
}
