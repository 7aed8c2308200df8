/* SPDX-License-Identifier: Apache-2.0 */
/* listener.c - the addresses that clients connect to, with the options of each */
#include "net/listener/listener.h"

#include "core/common/client.h"
#include "core/common/client_workers.h"
#include "mqtt/types.h"
#include "net/stream/acceptor.h"
#include "net/tls/certificates.h"
#include "net/transport/address.h"
#include "net/transport/unix_socket.h"
#include "run/worker.h"

#include <errno.h>
#include <gio/gio.h>
#include <stdatomic.h>
#include <unistd.h>

#include <internal/logins.h>
#include <vibemq/log.h>

typedef enum {
	LISTENER_CLOSED,   /* it has no socket; its connections may still exist */
	LISTENER_BOUND,    /* by listeners_prepare(); nothing is accepted yet */
	LISTENER_REFUSING, /* the same, but its socket does not listen */
	LISTENER_OPEN,
	LISTENER_CLOSING, /* until each worker has closed its acceptor */
} ListenerState;

struct Listener {
	_Atomic(Listener *)        next;
	ListenerState              state;
	int                        fd;
	struct stat                file;    /* of a Unix socket */
	const char                *address; /* interned */
	bool                       ipv6_only;
	_Atomic(ListenerOptions *) options;
	_Atomic(Layers *)          layers;
	atomic_uint                n_conns;
	atomic_bool                is_withdrawn;
	VmqAcceptor *acceptors[WORKER_MAX]; /* each worker has its own for the socket */

	/* What it has after listeners_apply(). NULL: it will be closed. */
	ListenerOptions *next_options;
	Layers          *next_layers;

	const char *bound; /* the numeric address of its socket; interned */
	GStrv       hosts; /* all addresses of its name, as of when it was bound */

	/* An entry with an owner is only a socket at a further address of that listener. */
	Listener *owner;
	bool      is_wanted; /* such a socket stays; set during listeners_apply() */
};

/* In the order of the configuration, also those that are closed. It only grows, so any worker may read it. */
static _Atomic(Listener *) first, *end = &first;
static VmqAcceptFunc on_stream;

/* ---- preparing a change ---- */

/*
 * A listener with this address that nothing was prepared for, or NULL. With port 0 several can have the
 * same address.
 */
static Listener *
find(const char *address, bool ipv6_only, const Listener *owner, ListenerState state)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		if (listener->state == state && listener->next_options == NULL &&
		    listener->owner == owner && listener->ipv6_only == ipv6_only &&
		    g_str_equal(listener->address, address))
			return listener;
	return NULL;
}

static Listener *
find_or_add(const char *address, bool ipv6_only, Listener *owner)
{
	Listener *listener = find(address, ipv6_only, owner, LISTENER_OPEN);

	if (listener == NULL)
		listener = find(address, ipv6_only, owner, LISTENER_CLOSED);
	if (listener != NULL)
		return listener;
	listener = g_new0(Listener, 1);
	listener->owner = owner;
	listener->address = g_intern_string(address);
	listener->ipv6_only = ipv6_only;
	listener->fd = -1;
	*end = listener;
	end = &listener->next;
	return listener;
}

/* Returns whether there are any sockets. */
static bool
share_ports(bool is_shared)
{
	bool has_sockets = false;

	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		if (listener->fd < 0 || address_unix_name(listener->address) != NULL)
			continue;
		acceptor_share_port(listener->fd, is_shared);
		has_sockets = true;
	}
	return has_sockets;
}

/*
 * The new address may overlap with one that is still open, and will be closed by listeners_apply():
 * 0.0.0.0:1883 instead of 127.0.0.1:1883, for example. Only then do both sockets share the port: Linux lets other
 * processes of this user have it, too, as long as it is in use, and so a second broker would get a part of the clients.
 */
static int
bind_port(const char *address, bool ipv6_only, GError **error)
{
	g_autoptr(GError) problem = NULL;
	int fd = acceptor_bind(address, ipv6_only, false, &problem);

	if (fd < 0 && g_error_matches(problem, G_IO_ERROR, G_IO_ERROR_ADDRESS_IN_USE) &&
	    share_ports(true)) {
		g_clear_error(&problem);
		fd = acceptor_bind(address, ipv6_only, true, &problem);
		share_ports(false);
		if (fd >= 0)
			acceptor_share_port(fd, false);
	}
	if (fd < 0)
		g_propagate_error(error, g_steal_pointer(&problem));
	return fd;
}

/* Of the addresses of a name, it takes the first one that no other listener has in numbers. */
static int
bind_first_host(Listener *listener, const char *const *all, GError **error)
{
	g_strfreev(listener->hosts);
	listener->hosts = address_list_local(listener->address, error);
	if (listener->hosts == NULL)
		return -1;

	char **host = listener->hosts;

	while (host[1] != NULL && g_strv_contains(all, *host))
		host++;
	return bind_port(*host, listener->ipv6_only, error);
}

static bool
take_socket(Listener *listener, int fd)
{
	if (fd < 0)
		return false;
	listener->fd = fd;
	listener->bound = acceptor_get_bound(fd);
	listener->state = LISTENER_BOUND;
	return true;
}

static bool
bind_socket(Listener *listener, const char *const *all, uint16_t mode, GError **error)
{
	const char *path = address_unix_name(listener->address);

	return take_socket(listener, path != NULL
	                                     ? unix_socket_bind(path, mode, &listener->file, error)
	                                     : bind_first_host(listener, all, error));
}

static bool uses_mounts;

void
vmq_expect_mounts(void)
{
	uses_mounts = true;
}

bool
listeners_use_mounts(void)
{
	return uses_mounts;
}

bool
listeners_prepare(const char *address, const char *const *all, const ListenerOptions *options,
                  const LayerSettings *layer_settings, GError **error)
{
	Layers *layers = layers_new(layer_settings, error);
	bool    ipv6_only = false;

	if (layers == NULL)
		return false;
	if (certificates_is_config_check())
		vmq_certificates_add(CERTIFICATE_OF_LISTENER, address, layers_get_tls(layers));
	for (const char *const *other = all; *other != NULL && !ipv6_only; other++)
		ipv6_only = address_needs_ipv6_only(address, *other);

	Listener *listener = find_or_add(address, ipv6_only, NULL);

	if (listener->state == LISTENER_CLOSED &&
	    !bind_socket(listener, all, options->socket_mode, error)) {
		layers_free(layers);
		return false;
	}
	listener->next_layers = layers;
	listener->next_options = g_memdup2(options, sizeof(*options));
	listener->next_options->mount = g_intern_string(options->mount);
	uses_mounts |= options->mount != NULL;
	return true;
}

/* ---- closing ---- */

static void
free_layers(void *layers)
{
	layers_free(layers);
}

static void
close_socket(void *data)
{
	Listener   *listener = data;
	const char *path = address_unix_name(listener->address);

	if (listener->fd < 0)
		return;
	if (path != NULL)
		unix_socket_remove(path, &listener->file);
	close(listener->fd);
	listener->fd = -1;
	listener->state = LISTENER_CLOSED;
}

static void
close_here(void *data)
{
	Listener *listener = data;

	g_clear_pointer(&listener->acceptors[vmq_worker_here()], vmq_acceptor_free);
}

/* Stops accepting on all workers but this one, and then calls `func`. */
static void
stop_accepting(Listener *listener, GDestroyNotify func)
{
	listener->state = LISTENER_CLOSING;
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, close_here, listener, NULL);
	vmq_retire(listener, func);
}

void
listeners_close(void)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		close_here(listener);
		if (listener->state == LISTENER_OPEN)
			stop_accepting(listener, close_socket);
	}
}

/* This worker is the last one that accepts: it takes the connections that have come meanwhile. */
static void
close_last(void *data)
{
	Listener *listener = data;

	if (listener->acceptors[0] != NULL) /* the broker does not stop */
		acceptor_drain(listener->acceptors[0]);
	close_here(listener);
	close_socket(listener);
}

void
listeners_discard(void)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		g_clear_pointer(&listener->next_options, g_free);
		g_clear_pointer(&listener->next_layers, layers_free);
		if (listener->state == LISTENER_BOUND || listener->state == LISTENER_REFUSING)
			close_socket(listener);
	}
}

void
listeners_free(void)
{
	listeners_discard();
	while (first != NULL) {
		Listener *listener = first;

		first = listener->next;
		close_socket(listener);
		g_free(atomic_exchange(&listener->options, NULL));
		layers_free(atomic_exchange(&listener->layers, NULL));
		g_strfreev(listener->hosts);
		g_free(listener);
	}
	end = &first;
}

void
listeners_refuse_meanwhile(void)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		if (listener->state == LISTENER_BOUND &&
		    address_unix_name(listener->address) == NULL &&
		    !g_str_has_suffix(listener->address, ":0") &&
		    acceptor_set_refusing(listener->fd, true))
			listener->state = LISTENER_REFUSING;
}

/* ---- opening ---- */

/* A broker that cannot have its port ends, as it does at the start. */
static void
listen_again(Listener *listener)
{
	if (!acceptor_set_refusing(listener->fd, false)) {
		vmq_error("listener", "cannot listen on %s again, so the broker ends: %s",
		          listener->address, g_strerror(errno));
		_exit(EXIT_FAILURE);
	}
	listener->state = LISTENER_BOUND;
}

static void
on_accepted(VmqStream *stream, void *data)
{
	const Listener *listener = data;

	if (layers_apply(atomic_load_explicit(&listener->layers, memory_order_acquire), stream))
		on_stream(stream, data);
	else
		vmq_stream_free(stream);
}

static void
open_here(void *data)
{
	Listener *listener = data;

	listener->acceptors[vmq_worker_here()] = acceptor_new(
		listener->fd, on_accepted, listener->owner != NULL ? listener->owner : listener);
}

static void
open_listener(Listener *listener)
{
	listener->state = LISTENER_OPEN;
	open_here(listener);
	if (client_workers_first() > 0)
		acceptor_stand_by(listener->acceptors[0]);
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, open_here, listener, NULL);
	vmq_info("listener", "listening on %s", vmq_acceptor_get_address(listener->acceptors[0]));
}

static void
replace_options(Listener *listener)
{
	const char *path = address_unix_name(listener->address);
	uint16_t    mode = listener->next_options->socket_mode;

	if (path != NULL && !unix_socket_set_mode(path, &listener->file, mode))
		vmq_error("listener", "cannot change who may connect to %s: %s", path,
		          g_strerror(errno));
	vmq_retire(atomic_exchange(&listener->options, g_steal_pointer(&listener->next_options)),
	           g_free);
	layers_succeed(listener->next_layers, atomic_load(&listener->layers));
	vmq_retire(atomic_exchange(&listener->layers, g_steal_pointer(&listener->next_layers)),
	           free_layers);
}

/* Whether a socket that stays, or else one that goes, has the connections to this address. */
static bool
is_covered(const char *address, bool by_staying)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		if (listener->fd < 0 || address_unix_name(listener->address) != NULL ||
		    (listener->next_options != NULL || listener->is_wanted) != by_staying)
			continue;
		if (address_overlaps(listener->bound, address) ||
		    (!listener->ipv6_only && address_needs_ipv6_only(listener->bound, address)))
			return true;
	}
	return false;
}

/* It shares the port only with a socket of this broker that goes, never with another program. */
static void
want_further_host(Listener *owner, const char *host)
{
	g_autofree char *address = address_at_port_of(host, owner->bound);
	g_autoptr(GError) error = NULL;

	if (is_covered(address, true) || !address_is_local(address))
		return;

	Listener *further = find_or_add(address, false, owner);

	further->is_wanted =
		further->state == LISTENER_OPEN ||
		take_socket(further, is_covered(address, false)
	                                     ? bind_port(address, false, &error)
	                                     : acceptor_bind(address, false, false, &error));
	if (error != NULL)
		acceptor_warn_of_further(error, owner->bound);
}

static void
want_further_hosts(Listener *owner)
{
	if (g_strv_length(owner->hosts) > 1)
		for (char **host = owner->hosts; *host != NULL; host++)
			want_further_host(owner, *host);
	if (owner->next_options->has_both_loopbacks)
		want_further_host(owner, "[::1]:0");
}

/* Whether `next` will admit the strangers that `old` has admitted, as when only the port changes. */
static bool
is_as_open(const Listener *next, const Listener *old)
{
	const ListenerOptions *will = next->next_options, *was = listener_options(old);
	const char            *port = strrchr(old->address, ':');

	if (will == NULL || will->needs_credential || will->anonymous == ANONYMOUS_REFUSED ||
	    will->mount != was->mount || (was->is_open && !will->is_open))
		return false;
	return was->is_local ||
	       (!will->is_local &&
	        (strncmp(next->address, old->address, (size_t) (port - old->address) + 1) == 0 ||
	         g_str_has_prefix(next->address, "0.0.0.0:") ||
	         g_str_has_prefix(next->address, "[::]:")));
}

static void
note_withdrawal(Listener *listener)
{
	bool is_gone = listener->next_options == NULL && listener_options(listener) != NULL;

	for (const Listener *next = first; next != NULL && is_gone; next = next->next)
		is_gone = !is_as_open(next, listener);
	listener->is_withdrawn = is_gone;
}

void
listeners_apply(VmqAcceptFunc func)
{
	if (on_stream == NULL) /* it is always the same one, and other workers read it */
		on_stream = func;
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		if (listener->state == LISTENER_REFUSING)
			listen_again(listener);
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		if (listener->next_options != NULL && listener->hosts != NULL)
			want_further_hosts(listener);
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		note_withdrawal(listener);
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		bool stays = listener->next_options != NULL || listener->is_wanted;

		listener->is_wanted = false;
		if (listener->next_options != NULL)
			replace_options(listener); /* an owner comes before its further sockets */
		if (listener->state == LISTENER_BOUND) {
			open_listener(listener);
		} else if (listener->state == LISTENER_OPEN && !stays) {
			vmq_info("listener", "no longer listening on %s",
			         vmq_acceptor_get_address(listener->acceptors[0]));
			stop_accepting(listener, close_last);
		}
	}
}

void
listeners_note_certificates(void)
{
	vmq_certificates_remove(CERTIFICATE_OF_LISTENER);
	for (Listener *listener = first; listener != NULL; listener = listener->next)
		if (listener->state == LISTENER_OPEN && listener->owner == NULL)
			vmq_certificates_add(CERTIFICATE_OF_LISTENER,
			                     vmq_acceptor_get_address(listener->acceptors[0]),
			                     layers_get_tls(atomic_load(&listener->layers)));
}

/* ---- a single listener ---- */

const ListenerOptions *
listener_options(const Listener *listener)
{
	return atomic_load_explicit(&listener->options, memory_order_acquire);
}

bool
listener_is_withdrawn(const Listener *listener)
{
	return atomic_load_explicit(&listener->is_withdrawn, memory_order_relaxed);
}

const char *
listener_find_revocation(const Listener *listener, const TlsCredential *credential)
{
	const Layers *layers = atomic_load_explicit(&listener->layers, memory_order_acquire);

	return tls_context_find_revocation(layers_get_tls(layers), credential);
}

bool
listener_has_proxy(const Listener *listener)
{
	return layers_have_proxy(atomic_load_explicit(&listener->layers, memory_order_acquire));
}

bool
listener_trusts_forwarder(const Listener *listener, const char *address)
{
	return layers_trust_forwarder(atomic_load_explicit(&listener->layers, memory_order_acquire),
	                              address);
}

const char *
listener_address(const Listener *listener)
{
	return listener->address;
}

Listener *
listener_inside(void)
{
	static ListenerOptions options = {
		.max_qos = 2, .is_open = true, .protocol_levels = 1 << MQTT_V5};
	static Listener inside = {.fd = -1, .options = &options};

	inside.address = g_intern_static_string(CLIENT_INSIDE);
	return &inside;
}

unsigned
listener_count(Listener *listener, int step)
{
	return atomic_fetch_add_explicit(&listener->n_conns, (unsigned) step,
	                                 memory_order_relaxed) +
	       (unsigned) step;
}

bool
listeners_is_full(const char *address)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		const ListenerOptions *options = listener->options;

		if (listener->address == address && options != NULL &&
		    options->max_connections != 0 && listener->n_conns >= options->max_connections)
			return true;
	}
	return false;
}

bool
listeners_get(unsigned i, ListenerInfo *info)
{
	for (Listener *listener = first; listener != NULL; listener = listener->next) {
		if (listener->state != LISTENER_OPEN || listener->owner != NULL || i-- > 0)
			continue;
		*info = (ListenerInfo){
			listener->address, listener_count(listener, 0),
			tls_context_get_times(layers_get_tls(atomic_load(&listener->layers)))};
		return true;
	}
	return false;
}
