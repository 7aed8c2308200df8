/* SPDX-License-Identifier: Apache-2.0 */
/* proxy.c - the transport that reads the header of a proxy */
#include "net/transport/proxy.h"

#include "base/buf.h"
#include "net/transport/address.h"
#include "net/transport/health_check.h"

#include <arpa/inet.h>
#include <errno.h>

/* ---- the header ---- */

/* "PROXY TCP4 192.0.2.1 198.51.100.7 49152 1883\r\n", at most 107 bytes. */
#define V1_PREFIX "PROXY "
#define V1_MAX    107

static const uint8_t v2_signature[12] = "\r\n\r\n\0\r\nQUIT\n";

enum { HEAD = 16, LOCAL = 0x20, PROXIED = 0x21 };
enum { UNSPECIFIED = 0, TCP4 = 0x11, TCP6 = 0x21, UNIX_STREAM = 0x31 };
enum { ITEM_HEAD = 3, CHECKSUM = 3, ITEM_TLS = 0x20, ITEM_COMMON_NAME = 0x22 };

static bool
begins_with(VmqBytes bytes, const void *prefix, size_t size)
{
	return memcmp(bytes.data, prefix, MIN(bytes.size, size)) == 0;
}

/* 1 or 2, as far as the bytes have come; 0: they are no header. */
static int
version_of(VmqBytes bytes)
{
	return begins_with(bytes, v2_signature, sizeof(v2_signature)) ? 2
	       : begins_with(bytes, V1_PREFIX, strlen(V1_PREFIX))     ? 1
	                                                              : 0;
}

/* In the same way as for a socket, so that each client has one spelling. */
static char *
format(int family, const uint8_t *ip, unsigned port)
{
	Address              address = {.storage.ss_family = (sa_family_t) family};
	struct sockaddr_in  *in = (struct sockaddr_in *) &address.storage;
	struct sockaddr_in6 *in6 = (struct sockaddr_in6 *) &address.storage;
	char                 text[ADDRESS_TEXT_BYTES];

	if (family == AF_INET6) {
		memcpy(&in6->sin6_addr, ip, sizeof(in6->sin6_addr));
		in6->sin6_port = htons((uint16_t) port);
	} else {
		memcpy(&in->sin_addr, ip, sizeof(in->sin_addr));
		in->sin_port = htons((uint16_t) port);
	}
	address_format(&address, text);
	return g_strdup(text);
}

/* Zeros in front are forbidden, as some would read the number as octal. */
static bool
parse_port(const char *word, guint64 *port)
{
	return (word[0] != '0' || word[1] == '\0') &&
	       g_ascii_string_to_unsigned(word, 10, 0, UINT16_MAX, port, NULL);
}

static ProxyResult
parse_v1(VmqBytes bytes, size_t *size, char **address)
{
	const uint8_t *end = memchr(bytes.data, '\n', MIN(bytes.size, V1_MAX));
	uint8_t        source[16], destination[16];
	guint64        port, destination_port;

	if (end == NULL)
		return bytes.size < V1_MAX ? PROXY_NEED_MORE : PROXY_INVALID;
	*size = (size_t) (end + 1 - bytes.data);
	if (end[-1] != '\r' || memchr(bytes.data, '\0', *size) != NULL)
		return PROXY_INVALID;

	g_autofree char *line = g_strndup((const char *) bytes.data, *size - 2);
	g_auto(GStrv) words = g_strsplit(line, " ", 0);

	if (g_strcmp0(words[1], "UNKNOWN") == 0)
		return PROXY_COMPLETE;
	if (g_strv_length(words) != 6)
		return PROXY_INVALID;

	int family = g_str_equal(words[1], "TCP4")   ? AF_INET
	             : g_str_equal(words[1], "TCP6") ? AF_INET6
	                                             : -1;

	if (family < 0 || inet_pton(family, words[2], source) != 1 ||
	    inet_pton(family, words[3], destination) != 1 || !parse_port(words[4], &port) ||
	    !parse_port(words[5], &destination_port))
		return PROXY_INVALID;
	*address = format(family, source, (unsigned) port);
	return PROXY_COMPLETE;
}

static unsigned
read_be16(const uint8_t *at)
{
	return (unsigned) at[0] << 8 | at[1];
}

/* The four bytes at `place` are the CRC32C of the header, in which they count as zeros. */
static bool
has_right_checksum(VmqBytes header, size_t place)
{
	const uint8_t *sent = header.data + place;
	uint32_t       crc = UINT32_MAX;

	for (size_t i = 0; i < header.size; i++) {
		crc ^= i >= place && i < place + 4 ? 0 : header.data[i];
		for (unsigned bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? 0x82F63B78 : 0);
	}
	return ~crc == ((uint32_t) read_be16(sent) << 16 | read_be16(sent + 2));
}

/* From `at` on, the header must consist of whole items: a type, a length and a value. */
static bool
has_whole_items(VmqBytes header, size_t at)
{
	size_t checksum_at = 0;

	while (at + ITEM_HEAD <= header.size) {
		size_t length = read_be16(header.data + at + 1);

		if (header.data[at] == CHECKSUM) {
			if (length != 4 || checksum_at != 0)
				return false;
			checksum_at = at + ITEM_HEAD;
		}
		at += ITEM_HEAD + length;
	}
	return at == header.size && (checksum_at == 0 || has_right_checksum(header, checksum_at));
}

static size_t
size_of_addresses(uint8_t family)
{
	return family == TCP4 ? 12 : family == TCP6 ? 36 : family == UNIX_STREAM ? 216 : 0;
}

/* Signature, version and command, family and transport, length of what follows: addresses first. */
static ProxyResult
parse_v2(VmqBytes bytes, size_t *size, char **address)
{
	const uint8_t *data = bytes.data;

	if (bytes.size < HEAD)
		return PROXY_NEED_MORE;
	*size = HEAD + read_be16(data + 14);
	if ((data[12] != LOCAL && data[12] != PROXIED) || *size > PROXY_HEADER_MAX)
		return PROXY_INVALID;
	if (bytes.size < *size)
		return PROXY_NEED_MORE;
	/* The proxy itself, for example its health check; or it does not know the address. */
	if (data[12] == LOCAL || data[13] == UNSPECIFIED)
		return PROXY_COMPLETE;

	size_t addresses = size_of_addresses(data[13]);

	if (addresses == 0 || !has_whole_items((VmqBytes){data, *size}, HEAD + addresses))
		return PROXY_INVALID;
	if (data[13] != UNIX_STREAM) /* the two ports come last */
		*address = format(data[13] == TCP4 ? AF_INET : AF_INET6, data + HEAD,
		                  read_be16(data + HEAD + addresses - 4));
	return PROXY_COMPLETE;
}

ProxyResult
proxy_parse(VmqBytes bytes, size_t *size, char **address)
{
	*address = NULL;
	if (bytes.size == 0)
		return PROXY_NEED_MORE;
	switch (version_of(bytes)) {
	case 1:
		return parse_v1(bytes, size, address);
	case 2:
		return parse_v2(bytes, size, address);
	default:
		return PROXY_INVALID;
	}
}

/* ---- the client's certificate ---- */

/* The value of the item with this type, from `at` on. False: there are two, or an item is cut off. */
static bool
find_item(VmqBytes items, size_t at, uint8_t type, VmqBytes *value)
{
	*value = (VmqBytes){0};
	while (at + ITEM_HEAD <= items.size) {
		size_t length = read_be16(items.data + at + 1);

		if (items.data[at] == type && value->data != NULL)
			return false;
		if (items.data[at] == type)
			*value = (VmqBytes){items.data + at + ITEM_HEAD, length};
		at += ITEM_HEAD + length;
	}
	return at == items.size;
}

/*
 * The item for TLS has a byte of flags, the result of the verification in four bytes, and items of its
 * own. The result can be 0 without any certificate, so the flags must tell that there was one: in this
 * connection, or in the TLS session that it resumes.
 */
bool
proxy_read_name(VmqBytes header, char **name)
{
	enum { TLS_HEAD = 5, USES_TLS = 1, HAS_CERTIFICATE = 2 | 4 };
	VmqBytes tls, text;

	*name = NULL;
	if (version_of(header) != 2 || header.data[12] == LOCAL || header.data[13] == UNSPECIFIED)
		return true;
	if (!find_item(header, HEAD + size_of_addresses(header.data[13]), ITEM_TLS, &tls))
		return false;
	if (tls.size < TLS_HEAD)
		return tls.data == NULL;
	if (!(tls.data[0] & USES_TLS) || !(tls.data[0] & HAS_CERTIFICATE) ||
	    read_be16(tls.data + 1) != 0 || read_be16(tls.data + 3) != 0)
		return true;
	if (!find_item(tls, TLS_HEAD, ITEM_COMMON_NAME, &text) || text.size == 0 ||
	    !g_utf8_validate_len((const char *) text.data, text.size, NULL))
		return false;
	*name = g_strndup((const char *) text.data, text.size);
	return true;
}

/* ---- the transport ---- */

typedef struct {
	Transport  transport;
	Transport *lower;
	Buf        in; /* the header, as far as it has come; later bytes that came with it */
	char      *address, *user;
	bool       identifies, is_complete;
} Proxy;

static int
proxy_handshake(Transport *transport)
{
	Proxy *proxy = (Proxy *) transport;
	int    status = proxy->lower->ops->handshake(proxy->lower);
	size_t size = 0;

	transport_inherit(transport, proxy->lower);
	if (status != 0)
		return status;
	if (proxy->is_complete) {
		transport->has_unread = buf_size(&proxy->in) > 0;
		return 0;
	}

	uint8_t *into = buf_reserve(&proxy->in, PROXY_HEADER_MAX);
	ssize_t  n = proxy->lower->ops->read(proxy->lower, into,
	                                     PROXY_HEADER_MAX - buf_size(&proxy->in));

	if (n < 0)
		return errno == EINTR ? EAGAIN : errno;
	if (n == 0)
		return ECONNRESET;
	buf_added(&proxy->in, (size_t) n);
	switch (proxy_parse(buf_bytes(&proxy->in), &size, &proxy->address)) {
	case PROXY_NEED_MORE:
		if (buf_size(&proxy->in) < PROXY_HEADER_MAX)
			return EAGAIN;
		break;
	case PROXY_COMPLETE:
		if (proxy->identifies &&
		    (!proxy_read_name((VmqBytes){buf_bytes(&proxy->in).data, size}, &proxy->user) ||
		     proxy->user == NULL)) {
			transport->why = "its proxy sent no usable Common Name of a verified "
					 "certificate for "
					 "proxy_identity; haproxy needs send-proxy-v2-ssl-cn";
			/* The header of a proxy's own health check names no client. */
			transport->trouble = proxy->address != NULL ? TROUBLE_FAILED : TROUBLE_NONE;
			return EPROTO;
		}
		transport->user = proxy->user;
		buf_consume(&proxy->in, size);
		proxy->is_complete = true;
		transport->has_own_address = proxy->address != NULL;
		if (proxy->address != NULL)
			transport->address = proxy->address;
		/* Before TLS begins, the stream learns the address, and may refuse it. */
		transport->has_unread = true;
		return EAGAIN;
	case PROXY_INVALID:
		break;
	}
	transport->why = version_of(buf_bytes(&proxy->in)) != 0
	                         ? "its header of the PROXY protocol is malformed, or not for TCP"
	                         : "it sent no header of the PROXY protocol, which proxy_protocol "
	                           "requires";
	if (!health_check_matches(buf_bytes(&proxy->in)))
		transport->trouble = TROUBLE_FAILED;
	return EPROTO;
}

static ssize_t
proxy_read(Transport *transport, void *into, size_t room)
{
	Proxy  *proxy = (Proxy *) transport;
	size_t  kept = MIN(buf_size(&proxy->in), room);
	ssize_t n = (ssize_t) kept;

	if (kept > 0) {
		memcpy(into, buf_bytes(&proxy->in).data, kept);
		buf_consume(&proxy->in, kept);
	} else {
		buf_free(&proxy->in);
		n = proxy->lower->ops->read(proxy->lower, into, room);
		transport->why = proxy->lower->why;
	}
	transport->has_unread = buf_size(&proxy->in) > 0 || proxy->lower->has_unread;
	return n;
}

static ssize_t
proxy_write(Transport *transport, const struct iovec *parts, int n)
{
	Proxy  *proxy = (Proxy *) transport;
	ssize_t size = proxy->lower->ops->write(proxy->lower, parts, n);

	transport->unsent = proxy->lower->unsent;
	return size;
}

static bool
proxy_is_at_end(Transport *transport)
{
	Proxy *proxy = (Proxy *) transport;

	return buf_size(&proxy->in) == 0 && proxy->lower->ops->is_at_end(proxy->lower);
}

static bool
proxy_end(Transport *transport)
{
	Proxy *proxy = (Proxy *) transport;

	return proxy->lower->ops->end(proxy->lower);
}

static void
proxy_close(Transport *transport)
{
	Proxy *proxy = (Proxy *) transport;

	proxy->lower->ops->close(proxy->lower);
	buf_free(&proxy->in);
	g_free(proxy->address);
	g_free(proxy->user);
	g_free(proxy);
}

static const TransportOps proxy_ops = {
	.read = proxy_read,
	.write = proxy_write,
	.handshake = proxy_handshake,
	.is_at_end = proxy_is_at_end,
	.end = proxy_end,
	.close = proxy_close,
};

Transport *
proxy_accept(Transport *lower, void *identifies)
{
	Proxy *proxy = g_new0(Proxy, 1);

	proxy->identifies = identifies != NULL;
	proxy->transport.ops = &proxy_ops;
	transport_inherit(&proxy->transport, lower);
	proxy->lower = lower;
	return &proxy->transport;
}
