/* SPDX-License-Identifier: Apache-2.0 */
/* websocket.c - the transport that lets browsers in: WebSocket (RFC 6455) as a server */
#include "net/transport/websocket.h"

#include "base/buf.h"
#include "net/transport/forwarded.h"
#include "net/transport/health_check.h"
#include "net/transport/packets.h"

#include <errno.h>

#include <internal/loopback.h>
#include <vibemq/http.h>

struct WebsocketSettings {
	char     *path;    /* NULL: any */
	char    **origins; /* NULL-terminated */
	bool      trusts_loopback;
	Networks *forwarders;
};

typedef enum {
	OPCODE_CONTINUATION = 0,
	OPCODE_TEXT = 1,
	OPCODE_BINARY = 2,
	OPCODE_CLOSE = 8,
	OPCODE_PING = 9,
	OPCODE_PONG = 10,
} Opcode;

/* RFC 6455, 7.4.1. */
typedef enum {
	CLOSE_NORMAL = 1000,
	CLOSE_PROTOCOL_ERROR = 1002,
	CLOSE_UNSUPPORTED_DATA = 1003,
} CloseCode;

#define MAX_HEAD    14  /* bytes before the payload of a frame */
#define MAX_CONTROL 125 /* bytes of payload of a ping, pong or close */

/* The most bytes of frames that share a write. */
#define FRAMED_AT_ONCE (64 * 1024)

/* How far a frame of data has been sent. */
typedef struct {
	size_t   left;      /* bytes of its packet; 0: no frame is under way */
	unsigned head_left; /* bytes of its head */
} OutFrame;

typedef struct {
	Transport          transport;
	Transport         *lower;
	WebsocketSettings *settings;
	char              *address; /* of the client, if a proxy may have told it */

	/* Receiving. */
	Buf      in; /* the request; later bytes that came with it */
	uint8_t  head[MAX_HEAD];
	unsigned head_size;  /* of this, as much as has come */
	bool     in_payload; /* the head is complete */
	uint64_t left;       /* bytes of the payload that are yet to come */
	uint64_t at;         /* bytes of it that have come */
	uint8_t  control[MAX_CONTROL];
	bool     in_message; /* a message has begun whose last frame has not come */
	bool     is_open;    /* the request was accepted */
	bool     is_over;    /* a Close has come, or something that no client may send */

	/* Sending. */
	Buf      own; /* frames of our own and the response; sent between two frames of data */
	OutFrame out;
	bool     close_sent;
} Websocket;

/* ---- sending ---- */

static unsigned
write_head(uint8_t *head, Opcode opcode, uint64_t size)
{
	unsigned n_bytes = size < 126 ? 0 : size <= UINT16_MAX ? 2 : 8;

	head[0] = (uint8_t) (0x80 | opcode); /* the only frame of its message */
	head[1] = n_bytes == 0 ? (uint8_t) size : n_bytes == 2 ? 126 : 127;
	for (unsigned i = 0; i < n_bytes; i++)
		head[2 + i] = (uint8_t) (size >> 8 * (n_bytes - 1 - i));
	return 2 + n_bytes;
}

static void
add_own(Websocket *websocket, Opcode opcode, const void *payload, size_t size)
{
	uint8_t head[MAX_HEAD];

	buf_append(&websocket->own, head, write_head(head, opcode, size));
	buf_append(&websocket->own, payload, size);
}

static void
add_close(Websocket *websocket, CloseCode code)
{
	uint8_t payload[2] = {(uint8_t) (code >> 8), (uint8_t) code};

	if (!websocket->close_sent)
		add_own(websocket, OPCODE_CLOSE, payload, sizeof(payload));
	websocket->close_sent = true;
}

static void
count_unsent(Websocket *websocket)
{
	websocket->transport.unsent = websocket->lower->unsent + buf_size(&websocket->own);
}

/* False with errno: EAGAIN if some of it has to wait. */
static bool
send_own(Websocket *websocket)
{
	bool is_sent = true;

	while (is_sent && (buf_size(&websocket->own) > 0 || websocket->lower->unsent > 0)) {
		VmqBytes     bytes = buf_bytes(&websocket->own);
		struct iovec part = {(void *) bytes.data, bytes.size};
		ssize_t n = websocket->lower->ops->write(websocket->lower, &part, bytes.size > 0);

		if (n > 0)
			buf_consume(&websocket->own, (size_t) n);
		is_sent = n >= 0 || errno == EINTR;
	}
	if (is_sent)
		buf_free(&websocket->own);

	int status = errno;

	count_unsent(websocket);
	errno = status;
	return is_sent;
}

/* Copies what is left of the head, as far as there is room. Returns the number of bytes. */
static size_t
put_head(OutFrame *frame, VmqBytes packet, uint8_t *into, size_t room)
{
	uint8_t head[MAX_HEAD];
	bool    is_new = frame->left == 0;

	if (is_new)
		frame->left = packets_get_first_size(packet);

	unsigned size = write_head(head, OPCODE_BINARY, frame->left);
	unsigned at = is_new ? 0 : size - frame->head_left;
	size_t   n = 0;

	while (at < size && n < room)
		into[n++] = head[at++];
	frame->head_left = size - at;
	return n;
}

/*
 * Fills `framed` with a frame for each packet of `parts`, and reduces its length to what is used.
 * It stops after a frame if one of our own waits. Returns how many bytes of `parts` it has taken.
 */
static size_t
put_frames(Websocket *websocket, const struct iovec *parts, int n, struct iovec *framed)
{
	OutFrame *frame = &websocket->out;
	uint8_t  *into = framed->iov_base;
	size_t    room = framed->iov_len, size = 0, taken = 0;
	bool      may_begin = buf_size(&websocket->own) == 0;

	for (int i = 0; i < n; i++) {
		VmqBytes rest = {parts[i].iov_base, parts[i].iov_len};

		while (rest.size > 0 && size < room && (may_begin || frame->left > 0)) {
			if (frame->left == 0 || frame->head_left > 0)
				size += put_head(frame, rest, into + size, room - size);

			size_t piece = MIN(MIN(frame->left, rest.size), room - size);

			memcpy(into + size, rest.data, piece);
			rest = (VmqBytes){rest.data + piece, rest.size - piece};
			frame->left -= piece;
			size += piece;
			taken += piece;
		}
	}
	framed->iov_len = size;
	return taken;
}

/* What cannot be sent is not kept: it comes again, as streams keep the order of their bytes. */
static ssize_t
send_frames(Websocket *websocket, const struct iovec *parts, int n)
{
	uint8_t      room[FRAMED_AT_ONCE];
	struct iovec framed = {room, sizeof(room)};
	OutFrame     before = websocket->out;
	size_t       taken = put_frames(websocket, parts, n, &framed);
	ssize_t      sent = websocket->lower->ops->write(websocket->lower, &framed, 1);

	if (sent == (ssize_t) framed.iov_len)
		return (ssize_t) taken;
	websocket->out = before;
	if (sent < 0)
		return -1;
	framed.iov_len = (size_t) sent; /* framing again shows where the write has ended */
	return (ssize_t) put_frames(websocket, parts, n, &framed);
}

/* The rest of a large payload needs no copy. */
static ssize_t
send_payload(Websocket *websocket, const struct iovec *part)
{
	ssize_t sent = websocket->lower->ops->write(websocket->lower, part, 1);

	websocket->out.left -= (size_t) MAX(sent, 0);
	return sent;
}

static ssize_t
websocket_write(Transport *transport, const struct iovec *parts, int n)
{
	Websocket *websocket = (Websocket *) transport;
	size_t     size = 0;

	if (websocket->out.left == 0 && !send_own(websocket))
		return -1;
	for (int i = 0; i < n; i++)
		size += parts[i].iov_len;
	if (websocket->close_sent && websocket->out.left == 0)
		return (ssize_t) size; /* nothing may follow a Close */
	if (size == 0)
		return websocket->lower->unsent > 0
		               ? websocket->lower->ops->write(websocket->lower, NULL, 0)
		               : 0;

	bool is_large = parts->iov_len >= FRAMED_AT_ONCE && parts->iov_len <= websocket->out.left &&
	                websocket->out.head_left == 0;
	ssize_t sent = is_large ? send_payload(websocket, parts) : send_frames(websocket, parts, n);

	transport->why = websocket->lower->why;
	count_unsent(websocket);
	return sent;
}

/* ---- receiving ---- */

/* Nothing more is read from this client. */
static void
end_with(Websocket *websocket, CloseCode code)
{
	add_close(websocket, code);
	websocket->is_over = true;
	if (code == CLOSE_NORMAL)
		return;
	websocket->transport.trouble = TROUBLE_FAILED;
	websocket->transport.why =
		code == CLOSE_UNSUPPORTED_DATA
			? "it sent a WebSocket text frame, but MQTT needs binary ones"
			: "it sent a malformed WebSocket frame";
}

static Opcode
opcode_of(const Websocket *websocket)
{
	return websocket->head[0] & 0x0f;
}

/* How long the head is, as far as its first two bytes tell. */
static unsigned
head_size(const Websocket *websocket)
{
	unsigned length = websocket->head[1] & 0x7f;

	return 2 + (length == 126 ? 2 : length == 127 ? 8 : 0) + 4;
}

static void
begin_payload(Websocket *websocket)
{
	const uint8_t *head = websocket->head;
	Opcode         opcode = opcode_of(websocket);
	bool           is_last = head[0] & 0x80, is_control = opcode >= OPCODE_CLOSE;
	unsigned       n_bytes = head_size(websocket) - 6;

	websocket->in_payload = true;
	websocket->at = 0;
	websocket->left = n_bytes == 0 ? head[1] & 0x7f : 0;
	for (unsigned i = 0; i < n_bytes; i++)
		websocket->left = websocket->left << 8 | head[2 + i];

	bool is_legal = is_control
	                        ? opcode <= OPCODE_PONG && is_last && websocket->left <= MAX_CONTROL
	                        : opcode <= OPCODE_BINARY &&
	                                  (opcode == OPCODE_CONTINUATION) == websocket->in_message;

	/* Clients must mask, and no extension was agreed on that would use the reserved bits. */
	if (!is_legal || !(head[1] & 0x80) || head[0] & 0x70 || websocket->left > INT64_MAX)
		end_with(websocket, CLOSE_PROTOCOL_ERROR);
	else if (opcode == OPCODE_TEXT) /* [MQTT-6.0.0-1] */
		end_with(websocket, CLOSE_UNSUPPORTED_DATA);
	else if (!is_control)
		websocket->in_message = !is_last;
}

static void
end_payload(Websocket *websocket)
{
	switch ((unsigned) opcode_of(websocket)) {
	case OPCODE_PING:
		/* A client that does not read gets an answer to some of its pings only. */
		if (buf_size(&websocket->own) < VMQ_HTTP_HEAD_MAX)
			add_own(websocket, OPCODE_PONG, websocket->control, (size_t) websocket->at);
		break;
	case OPCODE_CLOSE:
		end_with(websocket, CLOSE_NORMAL);
		break;
	}
	websocket->in_payload = false;
	websocket->head_size = 0;
}

/* Moves the payload of data frames in `bytes` to its beginning. Returns how much there is. */
static size_t
decode(Websocket *websocket, uint8_t *bytes, size_t size)
{
	size_t n = 0;

	for (size_t i = 0; i < size && !websocket->is_over;) {
		if (!websocket->in_payload) {
			websocket->head[websocket->head_size++] = bytes[i++];
			if (websocket->head_size < 2 || websocket->head_size < head_size(websocket))
				continue;
			begin_payload(websocket);
		}

		const uint8_t *mask = websocket->head + websocket->head_size - 4;
		bool           is_control = opcode_of(websocket) >= OPCODE_CLOSE;
		size_t         part = (size_t) MIN(size - i, websocket->left);

		if (websocket->is_over)
			break;
		for (size_t k = 0; k < part; k++) {
			uint8_t byte = bytes[i + k] ^ mask[websocket->at % 4];

			if (is_control)
				websocket->control[websocket->at] = byte;
			else
				bytes[n++] = byte;
			websocket->at++;
		}
		i += part;
		websocket->left -= part;
		if (websocket->left == 0)
			end_payload(websocket);
	}
	return n;
}

static ssize_t
websocket_read(Transport *transport, void *into, size_t room)
{
	Websocket *websocket = (Websocket *) transport;
	size_t     kept = MIN(buf_size(&websocket->in), room);
	ssize_t    n = (ssize_t) kept;

	if (websocket->is_over)
		return 0;
	if (kept > 0) {
		memcpy(into, buf_bytes(&websocket->in).data, kept);
		buf_consume(&websocket->in, kept);
	} else {
		buf_free(&websocket->in);
		n = websocket->lower->ops->read(websocket->lower, into, room);
		transport->why = websocket->lower->why;
	}
	if (n > 0)
		n = (ssize_t) decode(websocket, into, (size_t) n);
	else if (n == 0)
		websocket->is_over = true;

	int status = n == 0 ? EAGAIN : errno; /* there may have been no data in the frames */

	transport->has_unread =
		buf_size(&websocket->in) > 0 || websocket->lower->has_unread || websocket->is_over;
	if (buf_size(&websocket->own) > 0 && websocket->out.left == 0)
		send_own(websocket);
	count_unsent(websocket);
	errno = status;
	return n > 0 ? n : websocket->is_over ? 0 : -1;
}

/* ---- the request ---- */

static void
answer(Websocket *websocket, const char *status, const char *fields, const char *text)
{
	g_autofree char *response =
		g_strdup_printf("HTTP/1.1 %s\r\n%sContent-Type: text/plain\r\n"
	                        "Content-Length: %zu\r\nConnection: close\r\n\r\n%s\n",
	                        status, fields, strlen(text) + 1, text);

	buf_append(&websocket->own, response, strlen(response));
	websocket->transport.why = text;
	if (!health_check_matches(buf_bytes(&websocket->in)))
		websocket->transport.trouble = TROUBLE_FAILED;
}

static bool plugins_decide;

void
websocket_set_plugins_decide(bool decide)
{
	plugins_decide = decide;
}

/* Browsers leave a default port out of Origin, but some programs do not. */
static char *
strip_default_port(VmqBytes origin)
{
	char *text = g_ascii_strdown((const char *) origin.data, (gssize) origin.size);

	if (g_str_has_suffix(text, g_str_has_prefix(text, "https:") ? ":443" : ":80"))
		*strrchr(text, ':') = '\0';
	return text;
}

static bool
is_listed_origin(const WebsocketSettings *settings, VmqBytes field)
{
	g_autofree char *origin = strip_default_port(field);

	for (char **one = settings->origins; *one != NULL; one++)
		if (g_str_equal(*one, WEBSOCKET_ANY_ORIGIN) || g_str_equal(*one, origin))
			return true;
	return false;
}

static bool
is_own_origin(const VmqHttpRequest *request, VmqBytes field)
{
	g_autofree char *origin = g_strndup((const char *) field.data, field.size);
	const char      *slashes = strstr(origin, "://");
	VmqBytes         host = {0};

	return slashes != NULL && vmq_http_get_host(request, &host) &&
	       vmq_http_equals_fold(host, slashes + strlen("://"));
}

/* Paho always sends the broker's own address as its origin. A proxy may take the port out of Host. */
static bool
is_allowed_origin(const WebsocketSettings *settings, const VmqHttpRequest *request)
{
	VmqBytes field = {0};

	if (settings->origins[0] == NULL || !vmq_http_next_field(request, "Origin", &field))
		return true;

	g_autofree char *origin = strip_default_port(field);

	return is_listed_origin(settings, field) || is_own_origin(request, field) ||
	       is_own_origin(request, vmq_bytes(origin));
}

static bool
names_this_machine(const char *url)
{
	g_autofree char *host = NULL;

	return g_uri_split_network(url, G_URI_FLAGS_ENCODED, NULL, &host, NULL, NULL) &&
	       (vmq_address_is_loopback(host) || g_str_has_suffix(host, ".localhost"));
}

/* Without a certificate the Host field proves nothing: any site can point a name of its own to this broker. */
static bool
is_foreign_page(const Websocket *websocket, const VmqHttpRequest *request)
{
	const Transport *lower = websocket->lower;
	VmqBytes         field = {0};

	if (!vmq_http_next_field(request, "Origin", &field))
		return false;
	if (websocket->settings->origins[0] != NULL)
		return !is_listed_origin(websocket->settings, field);
	if (lower->credential != NULL || lower->user != NULL)
		return !is_own_origin(request, field);

	g_autofree char *origin = g_strndup((const char *) field.data, field.size);

	return websocket->settings->trusts_loopback && !names_this_machine(origin);
}

/*
 * The requests of nginx can look like those of a program on this machine. But it obeys this field, which others
 * ignore: it discards the answer, finds no such location, and writes the name into its log.
 */
#define NOT_THROUGH_NGINX "X-Accel-Redirect: @vibemq-needs-auth-or-allow_anonymous\r\n"

/* Whether only the listener's loopback address can admit the client, and nothing shows a proxy. */
static bool
is_local(const Websocket *websocket, const VmqHttpRequest *request)
{
	VmqBytes host = {0};

	if (!websocket->settings->trusts_loopback || plugins_decide ||
	    websocket->lower->credential != NULL || vmq_http_is_forwarded(request))
		return false;
	if (!vmq_http_get_host(request, &host))
		return true;

	g_autofree char *url =
		g_strdup_printf("ws://%.*s", (int) host.size, (const char *) host.data);

	return names_this_machine(url);
}

static bool
is_path(const WebsocketSettings *settings, VmqBytes target)
{
	const uint8_t *query = memchr(target.data, '?', target.size);

	if (query != NULL)
		target.size = (size_t) (query - target.data);
	return settings->path == NULL || vmq_http_equals(target, settings->path);
}

/* False if a trusted proxy has sent nonsense. */
static bool
find_address(Websocket *websocket, const VmqHttpRequest *request)
{
	const char *peer = websocket->lower->address;
	char        address[ADDRESS_TEXT_BYTES];

	if (peer == NULL || !networks_contain(websocket->settings->forwarders, peer))
		return true;
	g_strlcpy(address, peer, sizeof(address));
	if (!forwarded_find_client(request, websocket->settings->forwarders, address))
		return false;
	websocket->transport.address = websocket->address = g_strdup(address);
	websocket->transport.has_own_address = true;
	return true;
}

/* RFC 6455, 4.2.2: the key with this text behind it, hashed. */
static char *
accept_key(VmqBytes key)
{
	g_autoptr(GChecksum) sha1 = g_checksum_new(G_CHECKSUM_SHA1);
	uint8_t digest[20];
	gsize   size = sizeof(digest);

	g_checksum_update(sha1, key.data, (gssize) key.size);
	g_checksum_update(sha1, (const guchar *) "258EAFA5-E914-47DA-95CA-C5AB0DC85B11", -1);
	g_checksum_get_digest(sha1, digest, &size);
	return g_base64_encode(digest, size);
}

/*
 * The name of MQTT that a client offers, or NULL. Browsers end the connection if it is not
 * repeated.
 */
static const char *
choose_protocol(const VmqHttpRequest *request)
{
	static const char *const names[] = {"mqtt", "mqttv3.1"};

	for (unsigned i = 0; i < G_N_ELEMENTS(names); i++)
		if (vmq_http_has_token(request, "Sec-WebSocket-Protocol", names[i]))
			return names[i];
	return NULL;
}

/* Writes the response. Returns whether the connection is a WebSocket now. */
static bool
accept_request(Websocket *websocket, const VmqHttpRequest *request)
{
	VmqBytes    key = {0}, version = {0}, offered = {0};
	const char *protocol = choose_protocol(request);

	if (!find_address(websocket, request)) {
		answer(websocket, "400 Bad Request", "",
		       "its proxy has sent an X-Forwarded-For that is no IP address");
		return false;
	}
	if (!vmq_http_equals(request->method, "GET")) {
		answer(websocket, "405 Method Not Allowed", "Allow: GET\r\n",
		       "this is an MQTT broker");
		return false;
	}
	if (!is_path(websocket->settings, request->target)) {
		answer(websocket, "404 Not Found", "",
		       "its path is not websocket.path of the listener");
		return false;
	}
	if (request->is_version_1_0 || !vmq_http_has_token(request, "Upgrade", "websocket") ||
	    !vmq_http_has_token(request, "Connection", "Upgrade")) {
		answer(websocket, "426 Upgrade Required", "Upgrade: websocket\r\n",
		       "it sent an HTTP request that does not ask for WebSocket");
		return false;
	}
	if (!vmq_http_next_field(request, "Sec-WebSocket-Version", &version) ||
	    !vmq_http_equals(version, "13")) {
		answer(websocket, "426 Upgrade Required", "Sec-WebSocket-Version: 13\r\n",
		       "it uses another version of WebSocket than 13");
		return false;
	}
	if (!vmq_http_next_field(request, "Sec-WebSocket-Key", &key) || key.size != 24) {
		answer(websocket, "400 Bad Request", "", "Sec-WebSocket-Key is missing or wrong");
		return false;
	}
	if (!is_allowed_origin(websocket->settings, request)) {
		answer(websocket, "403 Forbidden", "",
		       "the origin of its page is not in websocket.origins. Paho needs a proxy to "
		       "pass "
		       "Host on with its port. A page from a file has no origin, and needs \"*\" "
		       "there");
		return false;
	}
	if (protocol == NULL && vmq_http_next_field(request, "Sec-WebSocket-Protocol", &offered)) {
		answer(websocket, "400 Bad Request", "",
		       "it uses WebSocket for another protocol than mqtt");
		return false;
	}

	websocket->transport.may_be_remote = !is_local(websocket, request);

	g_autofree char *accepted = accept_key(key);
	g_autofree char *response = g_strdup_printf(
		"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
		"Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n%s%s%s%s\r\n",
		accepted, websocket->transport.may_be_remote ? "" : NOT_THROUGH_NGINX,
		protocol != NULL ? "Sec-WebSocket-Protocol: " : "",
		protocol != NULL ? protocol : "", protocol != NULL ? "\r\n" : "");

	buf_append(&websocket->own, response, strlen(response));
	websocket->transport.is_foreign_page = is_foreign_page(websocket, request);
	return true;
}

/* Returns whether the parser has refused these bytes only because they fill the buffer. */
static bool
is_too_large(VmqBytes bytes)
{
	VmqHttpRequest request;
	size_t         size;

	return bytes.size == VMQ_HTTP_HEAD_MAX &&
	       vmq_http_parse((VmqBytes){bytes.data, bytes.size - 1}, &request, &size) ==
	               VMQ_HTTP_NEED_MORE;
}

/* 0: a response was written, and `is_open` says which; EAGAIN; else an errno. */
static int
read_request(Websocket *websocket)
{
	VmqHttpRequest request;
	size_t         size;
	uint8_t       *into = buf_reserve(&websocket->in, VMQ_HTTP_HEAD_MAX);
	ssize_t        n = websocket->lower->ops->read(websocket->lower, into,
	                                               VMQ_HTTP_HEAD_MAX - buf_size(&websocket->in));

	if (n < 0)
		return errno == EINTR ? EAGAIN : errno;
	if (n == 0)
		return ECONNRESET;
	buf_added(&websocket->in, (size_t) n);
	switch (vmq_http_parse(buf_bytes(&websocket->in), &request, &size)) {
	case VMQ_HTTP_NEED_MORE:
		if (buf_size(&websocket->in) < VMQ_HTTP_HEAD_MAX)
			return EAGAIN;
		break;
	case VMQ_HTTP_COMPLETE:
		websocket->is_open = accept_request(websocket, &request);
		buf_consume(&websocket->in, size);
		return 0;
	case VMQ_HTTP_INVALID:
		break;
	}
	if (is_too_large(buf_bytes(&websocket->in)))
		answer(websocket, "431 Request Header Fields Too Large", "",
		       "its HTTP request is too large: the URL and the header fields, such as "
		       "cookies, may have 8 KiB together");
	else if (buf_bytes(&websocket->in).data[0] == TLS_FIRST_BYTE)
		answer(websocket, "400 Bad Request", "", UNEXPECTED_TLS);
	else
		answer(websocket, "400 Bad Request", "",
		       "it sent no HTTP request, which websocket requires");
	return 0;
}

/*
 * A client that was refused may still be sending. If the socket were closed now, the kernel would
 * reset the connection, and the client would not get the response. So the rest is read until the
 * client has ended the connection, too; limits.connect_timeout is the longest time.
 */
static int
discard_rest(Websocket *websocket)
{
	uint8_t bytes[VMQ_HTTP_HEAD_MAX];
	ssize_t n = websocket->lower->ops->read(websocket->lower, bytes, sizeof(bytes));

	websocket->transport.has_unread = n > 0 && websocket->lower->has_unread;
	return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR)) ? EAGAIN : EPROTO;
}

static int
websocket_handshake(Transport *transport)
{
	Websocket *websocket = (Websocket *) transport;

	if (websocket->is_over)
		return discard_rest(websocket);

	int status = websocket->lower->ops->handshake(websocket->lower);

	transport_inherit(transport, websocket->lower);
	if (status != 0)
		return status;
	if (buf_size(&websocket->own) == 0) {
		status = read_request(websocket);
		transport->has_unread = status == EAGAIN && websocket->lower->has_unread;
		if (status != 0)
			return status;
	}

	const char *why = transport->why;

	if (transport->is_foreign_page)
		transport->user = NULL;
	transport->wants_room = !send_own(websocket);
	/* If the client has left without waiting for the response, its frames can still be read. */
	if (transport->wants_room && (errno == EAGAIN || !websocket->is_open))
		return errno;
	transport->why = why;
	transport->has_unread = buf_size(&websocket->in) > 0 || websocket->lower->has_unread;
	if (websocket->is_open)
		return 0;
	websocket->is_over = true;
	return websocket->lower->ops->end(websocket->lower) ? discard_rest(websocket) : EPROTO;
}

/* ---- the rest of the transport ---- */

static bool
websocket_is_at_end(Transport *transport)
{
	Websocket *websocket = (Websocket *) transport;

	return buf_size(&websocket->in) == 0 && websocket->lower->ops->is_at_end(websocket->lower);
}

static bool
websocket_end(Transport *transport)
{
	Websocket *websocket = (Websocket *) transport;

	if (websocket->is_open)
		add_close(websocket, CLOSE_NORMAL);
	send_own(websocket); /* a few bytes: the socket has just taken all others */
	return websocket->lower->ops->end(websocket->lower);
}

static void
websocket_close(Transport *transport)
{
	Websocket *websocket = (Websocket *) transport;

	websocket->lower->ops->close(websocket->lower);
	websocket_settings_unref(websocket->settings);
	buf_free(&websocket->in);
	buf_free(&websocket->own);
	g_free(websocket->address);
	g_free(websocket);
}

static const Certificate *
websocket_get_certificate(const Transport *transport)
{
	const Websocket *websocket = (const Websocket *) transport;

	return transport->is_foreign_page ? NULL : transport_get_certificate(websocket->lower);
}

static const TransportOps websocket_ops = {
	.read = websocket_read,
	.write = websocket_write,
	.handshake = websocket_handshake,
	.is_at_end = websocket_is_at_end,
	.end = websocket_end,
	.close = websocket_close,
	.get_certificate = websocket_get_certificate,
};

Transport *
websocket_accept(Transport *lower, void *settings)
{
	Websocket *websocket = g_new0(Websocket, 1);

	websocket->transport.ops = &websocket_ops;
	transport_inherit(&websocket->transport, lower);
	websocket->lower = lower;
	websocket->settings = websocket_settings_ref(settings);
	return &websocket->transport;
}

/* ---- settings ---- */

WebsocketSettings *
websocket_settings_new(const char *path, const char *const *origins, bool trusts_loopback,
                       Networks *forwarders)
{
	WebsocketSettings *settings = g_atomic_rc_box_new0(WebsocketSettings);

	settings->path = g_strdup(path);
	settings->trusts_loopback = trusts_loopback;
	settings->forwarders = networks_ref(forwarders);
	settings->origins = origins != NULL ? g_strdupv((char **) origins) : g_new0(char *, 1);
	for (char **one = settings->origins; *one != NULL; one++) {
		g_autofree char *written = *one;

		*one = strip_default_port(vmq_bytes(written));
	}
	return settings;
}

WebsocketSettings *
websocket_settings_ref(WebsocketSettings *settings)
{
	return g_atomic_rc_box_acquire(settings);
}

static void
clear_settings(void *data)
{
	WebsocketSettings *settings = data;

	g_free(settings->path);
	g_strfreev(settings->origins);
	networks_unref(settings->forwarders);
}

void
websocket_settings_unref(WebsocketSettings *settings)
{
	if (settings != NULL)
		g_atomic_rc_box_release_full(settings, clear_settings);
}
