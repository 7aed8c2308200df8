/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listener.h - the addresses that clients connect to, with the options of each
 *
 * Every worker accepts connections at every address; the kernel chooses which worker it wakes.
 *
 * The options are immutable: a reload replaces them as a whole. Take the pointer when you need it,
 * and do not keep it beyond the turn. Options that CONNACK tells the client are copied into its
 * connection.
 *
 * Owner:   broker.c. A Listener exists until listeners_free(), which is longer than any connection.
 * Threads: control; listener_options(), listener_address() and listener_count() on any worker.
 */
#pragma once

#include "base/options.h"
#include "net/listener/layers.h"

#include <vibemq/stream.h>

#define LISTENER_ID_PREFIX_BYTES 65

/* clang-format off */
#define LISTENER_OPTIONS(NUMBER, SWITCH) \
	NUMBER(uint32_t, max_connections, INT, "0", 0, 10000000, \
	       "connections at this listener; 0: no limit") \
	NUMBER(uint8_t, max_qos, INT, "2", 0, 2, \
	       "the highest QoS that clients of this listener may use") \
	NUMBER(uint16_t, topic_alias_maximum, INT, "65535", 0, 65535, \
	       "topic aliases that each client may use") \
	NUMBER(uint16_t, topic_alias_maximum_out, INT, "65535", 0, 65535, \
	       "topic aliases that the broker uses for each client") \
	SWITCH(literal_mount_point, "false", \
	       "whether the mount point is plain text, also where it looks like a placeholder") \
	SWITCH(allow_empty_client_id, "true", \
	       "whether clients without a client identifier are assigned one") \
	SWITCH(username_as_client_id, "false", \
	       "whether a client's user name replaces its client identifier")
/* clang-format on */

/* The option allow_anonymous. */
typedef enum { ANONYMOUS_UNSET, ANONYMOUS_ALLOWED, ANONYMOUS_REFUSED } AnonymousRule;

/* vibemqd.yaml(5), section listeners. */
typedef struct {
	LISTENER_OPTIONS(FIELD_NUMBER, FIELD_SWITCH)
	AnonymousRule anonymous;
	bool          is_open; /* it admits clients that neither a plugin nor TLS has checked */
	bool          is_local;         /* only clients on this machine can reach it */
	bool          needs_credential; /* a certificate, a key, or a name from its proxy */
	uint8_t     protocol_levels; /* a bit for each version of MQTT: 1 << 3, 1 << 4, 1 << 5 */
	bool        has_tls;
	bool        has_both_loopbacks; /* its address is 127.0.0.1, and it listens at ::1, too */
	uint16_t    socket_mode;     /* of a Unix socket: who may connect */
	char        id_prefix[LISTENER_ID_PREFIX_BYTES]; /* of assigned client identifiers */
	const char *mount;                               /* mount point, interned; NULL: none */
} ListenerOptions;

typedef struct Listener Listener;

/*
 * A change of the listeners, for the start and for each reload: listeners_prepare() for each one that
 * there shall be, and then listeners_apply(), or listeners_discard() if anything is wrong. Until then the
 * listeners stay as they are.
 *
 * A listener that is open at the same address is kept, otherwise a socket is bound. `all` has the
 * addresses of all listeners that there shall be, and ends with NULL. All arguments are copied.
 */
bool listeners_prepare(const char *address, const char *const *all, const ListenerOptions *options,
                       const LayerSettings *layers, GError **error);

/*
 * From now on each worker calls on_stream(stream, listener) for the connections that it accepts. Listeners
 * that were not prepared are closed; conns_check_listeners() decides on their connections.
 *
 * Only now does a listener get the further addresses of its name, so that it takes none that another
 * listener or a plugin names. If one cannot be bound, that causes a warning.
 */
void listeners_apply(VmqAcceptFunc on_stream);

void listeners_discard(void);

/*
 * Until listeners_apply(), clients wait in the queue of a prepared socket. If that may take long,
 * this lets TCP refuse them instead, so that they and load balancers try another node.
 */
void listeners_refuse_meanwhile(void);

/* Tells net/tls/certificates.h about those of the open listeners. */
void listeners_note_certificates(void);

typedef struct {
	const char *address; /* as configured, interned */
	unsigned    n_connections;
	TlsTimes    expires;
} ListenerInfo;

/* The open listener with the number `i`, counted from 0. False: there are no more. */
bool listeners_get(unsigned i, ListenerInfo *info);

/* Whether the listener with this interned address has reached its max_connections. Any worker. */
bool listeners_is_full(const char *address);

/* Whether a listener or a plugin has had mount points since the start. Control thread. */
bool listeners_use_mounts(void);

/* Stops accepting connections. Other workers do so in their next turn. */
void listeners_close(void);

/* Call this when no connection is left. */
void listeners_free(void);

const ListenerOptions *listener_options(const Listener *listener);
bool                   listener_has_proxy(const Listener *listener);
bool                   listener_trusts_forwarder(const Listener *listener, const char *address);
const char            *listener_address(const Listener *listener); /* as configured, interned */

/* Whether it was removed, and no other listener is as open to strangers as it was. */
bool listener_is_withdrawn(const Listener *listener);

/* Why the listener does not accept this certificate or key any more; NULL: it still does. */
const char *listener_find_revocation(const Listener *listener, const TlsCredential *credential);

/* The listener of clients inside this process. It has no socket, and all they ask for is allowed. */
Listener *listener_inside(void);

/* Adds `step`, 1 or -1, to the number of connections of a listener, and returns the sum. */
unsigned listener_count(Listener *listener, int step);
