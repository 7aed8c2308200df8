/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lockstep_sockets.c - turns each socket of IPv4 into a pair whose other end network.py has
 *
 * So reading, writing, closing and epoll need no replacement. A datagram begins with the address of
 * the other side. A listener receives such an address together with the accepted socket.
 */
#include "lockstep.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAX_FDS 1024

/* A socket is not writable, and so still connects, until the network has read this ballast. */
#define BALLAST_BYTES 40000
#define BUFFER_BYTES  65536

typedef struct sockaddr_in Address;

static struct {
	ino_t   inode;
	Address address;
} bound[MAX_FDS];

static ino_t
get_inode(int fd)
{
	struct stat status;

	g_assert(fd >= 0 && fd < MAX_FDS);
	return fstat(fd, &status) == 0 ? status.st_ino : 0;
}

static bool
is_bound(int fd)
{
	return get_inode(fd) == bound[fd].inode;
}

/* Returns the other end. */
static int
make_pair(int fd, int type)
{
	int ends[2];

	if (socketpair(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0 ||
	    dup3(ends[0], fd, O_CLOEXEC) < 0)
		g_error("lockstep: socketpair: %s", g_strerror(errno));
	close(ends[0]);
	return ends[1];
}

/* No process of the world can reach a real network. */
REPLACED(int, socket, G_GNUC_UNUSED int family, int type, G_GNUC_UNUSED int protocol)
{
	return real_socket()(AF_UNIX, type, 0);
}

REPLACED(int, bind, int fd, const Address *at, socklen_t size)
{
	if (at->sin_family != AF_INET)
		return real_bind()(fd, at, size);

	int64_t port = lockstep_ask(ASK_BIND, ntohl(at->sin_addr.s_addr), ntohs(at->sin_port),
	                            make_pair(fd, SOCK_SEQPACKET));

	bound[fd].inode = get_inode(fd);
	bound[fd].address = (Address){AF_INET, htons((uint16_t) port), at->sin_addr};
	return 0;
}

REPLACED(int, listen, int fd, int backlog)
{
	return is_bound(fd) ? 0 : real_listen()(fd, backlog);
}

REPLACED(int, getsockname, int fd, Address *at, socklen_t *size)
{
	if (!is_bound(fd))
		return real_getsockname()(fd, at, size);
	*at = bound[fd].address;
	*size = sizeof(*at);
	return 0;
}

REPLACED(int, accept4, int fd, Address *from, socklen_t *size, int flags)
{
	_Alignas(struct cmsghdr) char rights[CMSG_SPACE(sizeof(fd))];

	struct msghdr message = {.msg_iov = &(struct iovec){from, sizeof(*from)},
	                         .msg_iovlen = 1,
	                         .msg_control = rights,
	                         .msg_controllen = sizeof(rights)};

	if (!is_bound(fd))
		return real_accept4()(fd, from, size, flags);
	if (recvmsg(fd, &message, MSG_CMSG_CLOEXEC) <= 0)
		return -1;
	*size = sizeof(*from);
	memcpy(&fd, rights + CMSG_LEN(0), sizeof(fd));
	return fd;
}

REPLACED(int, connect, int fd, const Address *to, socklen_t size)
{
	static char ballast[BALLAST_BYTES];

	if (to->sin_family != AF_INET)
		return real_connect()(fd, to, size);

	int other = make_pair(fd, SOCK_STREAM);

	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){BUFFER_BYTES}, sizeof(int));
	if (write(fd, ballast, sizeof(ballast)) != sizeof(ballast))
		g_error("lockstep: the ballast does not fit");
	lockstep_ask(ASK_CONNECT, ntohl(to->sin_addr.s_addr), ntohs(to->sin_port), other);
	errno = EINPROGRESS;
	return -1;
}

/* The network refuses a connection by closing its end with the ballast unread. */
REPLACED(int, getsockopt, int fd, int level, int name, int *value, socklen_t *size)
{
	int result = real_getsockopt()(fd, level, name, value, size);

	if (result == 0 && level == SOL_SOCKET && name == SO_ERROR && *value == ECONNRESET)
		*value = ECONNREFUSED;
	return result;
}

REPLACED(ssize_t, sendto, int fd, void *bytes, size_t n, int flags, Address *to, socklen_t size)
{
	struct iovec parts[] = {{to, sizeof(*to)}, {bytes, n}};

	if (!is_bound(fd))
		return real_sendto()(fd, bytes, n, flags, to, size);
	if (sendmsg(fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, flags) < 0)
		return -1;
	return (ssize_t) n;
}

REPLACED(ssize_t, recvfrom, int fd, void *bytes, size_t n, int flags, Address *from,
         socklen_t *size)
{
	struct iovec parts[] = {{from, sizeof(*from)}, {bytes, n}};

	if (!is_bound(fd))
		return real_recvfrom()(fd, bytes, n, flags, from, size);

	ssize_t got = recvmsg(fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, flags);

	*size = sizeof(*from);
	return got <= 0 ? -1 : got - (ssize_t) sizeof(*from);
}
