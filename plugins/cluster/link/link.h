/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.h - one TCP connection to another node: handshake, frames and keep-alive
 *
 * A link decodes frames and passes them on; it does not know what they are for.
 *
 * A VibeMQ node reads the first frame with a single read(), and drops all bytes that came with it
 * (PROTOCOL.md, 6.7). So Hello and HelloAck are sent alone. After HelloAck an acceptor sends
 * nothing to such a node until that has sent a frame, or until LINK_SETTLE_MS have passed.
 *
 * A link that is encrypted begins with the handshake of TLS, and Hello comes after it.
 *
 * Threads: control.
 * Memory:  link_free() may be called at any time, inside a callback too. on_down is the last
 *          callback; it does not free the link.
 */
#pragma once

#include "link/frame.h"

#include <vibemq/metrics.h>
#include <vibemq/stream.h>

typedef struct Link Link;

/* The reason for on_down() after LINK_HANDSHAKE_MS. */
#define LINK_HANDSHAKE_TOO_LONG "the handshake took too long"

#define LINK_HANDSHAKE_MS 10000
#define LINK_SETTLE_MS    500
#define LINK_PING_MS      15000
#define LINK_SILENCE_MS   45000
#define LINK_HEARTBEAT_MS 1000

/* The longest name of a node, in bytes. */
#define LINK_MAX_NAME 255

/* The largest first frame, in bytes. The sender is not known before it. */
#define LINK_MAX_GREETING 1024

/* NULL for events that the owner does not need. */
typedef struct {
	/*
	 * An accepted link has got this Hello, which is not answered yet. The owner may free the link,
	 * give it another configuration, or take its stream.
	 */
	void (*on_hello)(Link *link, VmqBytes hello, void *data);

	/* The handshake is done: the other node is known, and frames may be sent. */
	void (*on_up)(Link *link, void *data);
	void (*on_frame)(Link *link, const Frame *frame, void *data); /* all but Ping and Pong */
	void (*on_drained)(Link *link, void *data); /* all that was sent has left */
	void (*on_down)(Link *link, const char *why, void *data);
} LinkEvents;

/* Properties of this node that the other one is told, and limits. */
typedef struct {
	const char *node_id;
	const char *caps;    /* capabilities, separated by spaces */
	uint64_t    process; /* a random number, another one each time the node is started */
	size_t      max_frame_bytes; /* larger frames that arrive are skipped */
	VmqCounter  skipped;         /* counts them */

	/* A link with heartbeats is closed when nothing has arrived for this long. */
	int64_t max_silent_ms;

	/* The formats of journal records that this node reads at most, and writes. */
	unsigned reads_records, writes_records;

	/* How links are encrypted that this node accepts. NULL: they are not. */
	VmqTls    *accept_tls;
	VmqTlsRole accept_role; /* VMQ_TLS_ACCEPT, or _ACCEPT_OR_PLAIN */

	/* link_get_echo() of some link has risen. Needed only with link_ask_echo(). */
	void (*on_echo)(void *data);
	void *echo_data;
} LinkConfig;

/*
 * `config` must outlive the link. `tls` is NULL for a link that is not encrypted. Returns NULL with
 * `error` if the address is not numeric.
 */
Link *link_dial(const char *address, VmqTls *tls, const LinkConfig *config,
                const LinkEvents *events, void *data, GError **error);
Link *link_accept(VmqStream *stream, const LinkConfig *config, const LinkEvents *events,
                  void *data);
void  link_free(Link *link); /* accepts NULL */

/* Hands the link to another owner. */
void link_set_events(Link *link, const LinkEvents *events, void *data);

/* Before this node's greeting is sent: another configuration; one more capability, "NAME=HEX". */
void link_set_config(Link *link, const LinkConfig *config);
void link_set_number(Link *link, const char *name, uint64_t number);

/* In on_hello: frees the link, and returns its stream, which needs other events at once. */
VmqStream *link_take_stream(Link *link);

/* The value of the other node's capability "NAME=…": to be freed, or as a number. NULL, 0: none. */
char    *link_get_value(const Link *link, const char *name);
uint64_t link_get_number(const Link *link, const char *name);

/* Whether the capabilities that a node announces have this one. */
bool link_caps_have(VmqBytes caps, const char *cap);

/* Whether each of the two nodes reads the records that the other one writes. */
bool link_shares_records(const Link *link);

/* About the other node; valid from on_up on. */
const char *link_get_node_id(const Link *link);
bool        link_is_vibemqd(const Link *link);           /* else a VibeMQ node (PROTOCOL.md, 7.2) */
bool        link_can(const Link *link, const char *cap); /* whether it has this capability */
uint64_t    link_get_process(const Link *link);          /* 0: a VibeMQ node, which has none */
size_t      link_get_max_frame(const Link *link); /* the largest it accepts, without the length */
const char *link_get_address(const Link *link);   /* valid at any time */

/* The name of the key with which the other node has authenticated; NULL: the link is not encrypted. */
const char *link_get_key_name(const Link *link);

/* Whether it has authenticated with a key. That stays so when the connection has ended. */
bool link_is_authentic(const Link *link);

/* Whether the connection was ever made, with its encryption. */
bool link_was_connected(const Link *link);

/* Whether it has ended because nobody listens at the address, or a firewall says so. */
bool link_was_refused(const Link *link);

void     link_send(Link *link, const GByteArray *frames); /* made with frame_put_…() */
size_t   link_get_unsent(const Link *link);               /* bytes that wait in this process */
uint64_t link_get_sent(const Link *link);                 /* bytes, ever */

/*
 * A Publish goes with the first function. The second one returns the unsent bytes of all other frames, and
 * may include some that have just left. Those frames limit themselves by it, so messages never keep them out.
 */
void   link_send_message(Link *link, const GByteArray *frame);
size_t link_get_other_unsent(const Link *link);

/*
 * About link_get_sent(), but it also rises while the kernel sends what it has taken. On a slow line,
 * seconds can pass before the socket takes more.
 */
uint64_t link_get_progress(Link *link);

/* Saves a packet: the frames leave ahead of the next other one, or after 200 ms. */
void link_send_lazily(Link *link, const GByteArray *frames);

/*
 * Frames that nothing must overtake. The function is asked now and by each link_send(), with a position
 * of its own that is 0 at first. It returns frames, which the link frees, or NULL.
 */
typedef GByteArray *(*LinkNewsFunc)(uint64_t *position, void *data);
void link_set_news(Link *link, LinkNewsFunc func, void *data);

/* A link that does not read does not notice its end either. */
void link_set_reading(Link *link, bool reading);

/*
 * For on_frame(): the frame cannot be processed now. It comes again after a while, before all that
 * follow it.
 */
void link_hold(Link *link);
void link_release(Link *link); /* a frame that is held comes again now */

/*
 * Sends a Pong each second, and expects the same of the other node.
 * This finds a connection that a firewall has forgotten. Any bytes count as a sign of life, so a
 * slow link with a backlog stays up; the answer to a Ping would wait behind that backlog.
 */
void link_start_heartbeats(Link *link);

/* Sends a Ping, and returns whether it has been answered since. */
void link_probe(Link *link);
bool link_has_answered(const Link *link);

/*
 * Sends a Ping with a number, unless one as high was sent. A vibemqd node echoes it when it has
 * processed all earlier frames; VibeMQ does not. link_get_echo() is 0 at first.
 */
void     link_ask_echo(Link *link, uint64_t number);
uint64_t link_get_echo(const Link *link);

/*
 * For the owner, which tells the other node everything of a kind in several parts: the last thing
 * that it was told. "": nothing yet. NULL: it knows everything, and is told changes only.
 */
void        link_set_told(Link *link, const char *told); /* copies it */
const char *link_get_told(const Link *link);

/* Sends a Goodbye, as far as the socket accepts it at once. */
void link_say_goodbye(Link *link);
