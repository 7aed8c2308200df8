/* SPDX-License-Identifier: Apache-2.0 */
/* acceptor.c - accepts connections at an address */
#include "net/stream/acceptor.h"

#include "base/container.h"
#include "core/memory/memory.h"
#include "net/stream/stream_priv.h"
#include "net/transport/tcp.h"
#include "net/transport/unix_socket.h"
#include "run/worker.h"

#include <errno.h>
#include <fcntl.h>
#include <gio/gio.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#include <internal/stream.h>
#include <vibemq/log.h>

/* The most connections that wait in the kernel until they are accepted. */
#define LISTEN_BACKLOG 4096

/* The most that one turn accepts, so that older connections do not have to wait. */
#define ACCEPTS_PER_TURN 64

/* Descriptors that are kept for files and other nodes; at most a quarter of all. */
#define RESERVED_DESCRIPTORS 64

/* Operators may use the reserved descriptors, except for this many. */
#define LAST_DESCRIPTORS 8

/* Descriptors count as used up for at least this time after a refusal, as clients come and go. */
#define SHORTAGE_MS 5000

/* How long an acceptor waits when the system has no descriptors or memory. */
#define PAUSE_MS 100

/* The same when its owner has no room. */
#define GATE_MS 10

struct VmqAcceptor {
	Watch         watch;
	Timer         pause;
	VmqAcceptFunc on_stream;
	void         *data;
	bool          owns_fd;
	int           max_fd; /* the highest descriptor that a connection may have */
	const char   *address;        /* interned */
	bool (*has_room)(void *data); /* NULL: always */
	VmqAcceptor *next;            /* at a further address; this one owns it */
};

/* When a connection last found no descriptor, on any worker. 0 if that has never happened. */
static _Atomic int64_t last_shortage_ms;

static void
start_accepting(VmqAcceptor *acceptor)
{
	/* EPOLLEXCLUSIVE: of all workers that watch this socket, the kernel wakes one. */
	worker_watch(worker_here(), &acceptor->watch, EPOLLIN | EPOLLEXCLUSIVE);
}

static void
on_pause_over(Timer *timer)
{
	start_accepting(container_of(timer, VmqAcceptor, pause));
}

static void
pause_for(VmqAcceptor *acceptor, int64_t time_ms)
{
	worker_unwatch(worker_here(), &acceptor->watch);
	worker_set_timer(worker_here(), &acceptor->pause, vmq_now_ms() + time_ms);
}

/* Returns false if there is no other connection to accept now. */
static bool
accept_one(VmqAcceptor *acceptor)
{
	if (acceptor->has_room != NULL && !acceptor->has_room(acceptor->data)) {
		pause_for(acceptor, GATE_MS);
		return false;
	}

	Address peer = {.size = sizeof(peer.storage)};
	int     fd = accept4(acceptor->watch.fd, (struct sockaddr *) &peer.storage, &peer.size,
	                     SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd > acceptor->max_fd || (fd < 0 && (errno == EMFILE || errno == ENFILE)))
		atomic_store(&last_shortage_ms, vmq_now_ms());
	if (fd < 0) {
		if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
			vmq_error_limited(10000, "listener", "%s: cannot accept connections: %s%s",
			                  acceptor->address, g_strerror(errno),
			                  errno == EMFILE ? "; raise LimitNOFILE or ulimit -n"
			                                  : "");
			pause_for(acceptor, PAUSE_MS);
			return false;
		}
		return errno == ECONNABORTED || errno == EINTR;
	}
	/*
	 * The kernel returns the lowest free descriptor, so a high one means that few are left.
	 * Then clients are refused at once. Without free descriptors the broker could not even
	 * accept and close their connections, and health checks would report that it hangs.
	 */
	if (fd > acceptor->max_fd) {
		close(fd);
		vmq_error_limited(
			10000, "listener",
			"%s: a connection was refused, because the last descriptors are kept for "
			"files and other nodes; raise LimitNOFILE or ulimit -n",
			acceptor->address);
		return true;
	}

	if (peer.storage.ss_family == AF_UNIX)
		unix_socket_name_peer(fd, &peer);

	VmqStream *stream = stream_new(fd, &peer);

	stream_arrive(stream);
	acceptor->on_stream(stream, acceptor->data);
	return true;
}

static void
on_ready(Watch *watch, uint32_t events)
{
	(void) events;
	for (unsigned i = 0; i < ACCEPTS_PER_TURN; i++)
		if (!accept_one((VmqAcceptor *) watch))
			return;
}

void
acceptor_share_port(int fd, bool is_shared)
{
	int value = is_shared;

	setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &value, sizeof(value));
}

void
acceptor_stand_by(VmqAcceptor *acceptor)
{
	worker_unwatch(worker_here(), &acceptor->watch);
}

void
acceptor_drain(VmqAcceptor *acceptor)
{
	while (accept_one(acceptor))
		;
}

static bool
listen_at(int fd, const Address *address, bool ipv6_only, bool shares_port)
{
	int one = 1, only = ipv6_only;

	if (shares_port)
		acceptor_share_port(fd, true);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
	tcp_set_no_delay(fd);
	/* Always set, because the system has a default of its own (net.ipv6.bindv6only). */
	if (address->storage.ss_family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only, sizeof(only));
	return bind(fd, (const struct sockaddr *) &address->storage, address->size) == 0 &&
	       listen(fd, LISTEN_BACKLOG) == 0;
}

static const char *
get_advice(int status)
{
	switch (status) {
	case EADDRINUSE:
		return "; \"ss -ltnp\" shows which process listens there";
	case EADDRNOTAVAIL:
		return "; this machine does not have the address; 0.0.0.0 listens on all that it "
		       "has";
	case EACCES:
		return "; for a port below 1024 the broker needs CAP_NET_BIND_SERVICE";
	default:
		return "";
	}
}

int
acceptor_bind(const char *text, bool ipv6_only, bool shares_port, GError **error)
{
	Address address;

	if (!address_resolve(text, &address, error))
		return -1;

	int fd = socket(address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	/* So one configuration serves on all machines, also on those whose kernel has no IPv6. */
	if (fd < 0 && errno == EAFNOSUPPORT && !ipv6_only && g_str_has_prefix(text, "[::]:")) {
		g_autofree char *ipv4 = g_strconcat("0.0.0.0", strrchr(text, ':'), NULL);

		if (!address_parse(ipv4, &address, error))
			return -1;
		fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	}
	if (fd < 0 || !listen_at(fd, &address, ipv6_only, shares_port)) {
		g_set_error(error, G_IO_ERROR, g_io_error_from_errno(errno),
		            "cannot listen on %s: %s%s", text, g_strerror(errno),
		            get_advice(errno));
		if (fd >= 0)
			close(fd);
		return -1;
	}
	return fd;
}

bool
acceptor_set_refusing(int fd, bool is_refusing)
{
	return (is_refusing ? shutdown(fd, SHUT_RD) : listen(fd, LISTEN_BACKLOG)) == 0;
}

const char *
acceptor_get_bound(int fd)
{
	Address bound = {.size = sizeof(bound.storage)};
	char    text[ADDRESS_TEXT_BYTES];

	getsockname(fd, (struct sockaddr *) &bound.storage, &bound.size);
	address_format(&bound, text);
	return g_intern_string(text);
}

void
acceptor_warn_of_further(const GError *error, const char *first)
{
	vmq_warn("listener", "%s; meanwhile, clients have to connect to %s", error->message, first);
}

static int
get_max_fd(unsigned n_reserved)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT_MAX)
		return INT_MAX;
	return (int) (limit.rlim_cur - MIN(limit.rlim_cur / 4, n_reserved)) - 1;
}

void
acceptor_use_reserve(VmqAcceptor *acceptor)
{
	acceptor->max_fd = get_max_fd(LAST_DESCRIPTORS);
}

bool
acceptors_lack_descriptors(void)
{
	int64_t shortage_ms = atomic_load(&last_shortage_ms);

	if (shortage_ms == 0)
		return false;
	if (vmq_now_ms() - shortage_ms < SHORTAGE_MS)
		return true;

	int lowest_free = open("/", O_PATH | O_CLOEXEC);

	if (lowest_free < 0)
		return errno == EMFILE || errno == ENFILE;
	close(lowest_free);
	return lowest_free > get_max_fd(RESERVED_DESCRIPTORS);
}

VmqAcceptor *
acceptor_new(int fd, VmqAcceptFunc on_stream, void *data)
{
	VmqAcceptor *acceptor = g_new0(VmqAcceptor, 1);

	acceptor->watch = (Watch){.fd = fd, .on_ready = on_ready};
	acceptor->pause.func = on_pause_over;
	acceptor->on_stream = on_stream;
	acceptor->data = data;
	acceptor->max_fd = get_max_fd(RESERVED_DESCRIPTORS);
	acceptor->address = acceptor_get_bound(fd);
	start_accepting(acceptor);
	return acceptor;
}

static VmqAcceptor *
bind_and_accept(const char *address, bool ipv6_only, VmqAcceptFunc on_stream, void *data,
                GError **error)
{
	int fd = acceptor_bind(address, ipv6_only, false, error);

	if (fd < 0)
		return NULL;

	VmqAcceptor *acceptor = acceptor_new(fd, on_stream, data);

	acceptor->owns_fd = true;
	acceptor->max_fd = INT_MAX;
	return acceptor;
}

void
vmq_acceptor_add_address(VmqAcceptor *acceptor, const char *address)
{
	g_autofree char *text = address_at_port_of(address, acceptor->address);
	g_autoptr(GError) error = NULL;
	VmqAcceptor *last = acceptor;

	while (last->next != NULL)
		last = last->next;
	if (address_is_local(text))
		last->next =
			bind_and_accept(text, true, acceptor->on_stream, acceptor->data, &error);
	if (error != NULL)
		acceptor_warn_of_further(error, acceptor->address);
}

void
vmq_acceptor_remove_added(VmqAcceptor *acceptor)
{
	g_clear_pointer(&acceptor->next, vmq_acceptor_free);
}

VmqAcceptor *
vmq_acceptor_new(const char *address, VmqAcceptFunc on_stream, void *data, GError **error)
{
	g_auto(GStrv) all = address_list_local(address, error);
	VmqAcceptor *acceptor =
		all != NULL ? bind_and_accept(all[0], false, on_stream, data, error) : NULL;

	for (unsigned i = 1; acceptor != NULL && all[i] != NULL; i++)
		vmq_acceptor_add_address(acceptor, all[i]);
	return acceptor;
}

void
vmq_acceptor_set_gate(VmqAcceptor *acceptor, bool (*has_room)(void *data))
{
	for (; acceptor != NULL; acceptor = acceptor->next)
		acceptor->has_room = has_room;
}

void
vmq_stream_set_bulk(VmqStream *stream)
{
	stream->is_bulk = true;
	memory_keep_blocks(WORKER_SCRATCH_BYTES);
}

const char *
vmq_acceptor_get_address(const VmqAcceptor *acceptor)
{
	return acceptor->address;
}

void
vmq_acceptor_free(VmqAcceptor *acceptor)
{
	for (VmqAcceptor *next; acceptor != NULL; acceptor = next) {
		next = acceptor->next;
		worker_stop_timer(worker_here(), &acceptor->pause);
		worker_unwatch(worker_here(), &acceptor->watch);
		if (acceptor->owns_fd)
			close(acceptor->watch.fd);
		g_free(acceptor);
	}
}
