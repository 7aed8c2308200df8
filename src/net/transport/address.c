/* SPDX-License-Identifier: Apache-2.0 */
/* address.c - "host:port" and "unix:/path" as text and as a socket address */
#include "net/transport/address.h"

#include <arpa/inet.h>
#include <gio/gio.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

const char *
address_unix_name(const char *text)
{
	return g_str_has_prefix(text, "unix:") ? text + strlen("unix:") : NULL;
}

/* Splits at the last colon, and removes the brackets of an IPv6 address. */
static bool
split(const char *text, char **host, char **port)
{
	const char *colon = strrchr(text, ':');

	if (colon == NULL || colon == text || colon[1] == '\0')
		return false;

	const char *start = text, *end = colon;

	if (*start == '[') {
		if (end[-1] != ']')
			return false;
		start++;
		end--;
	} else if (memchr(text, ':', (size_t) (colon - text)) != NULL) {
		return false; /* an IPv6 address without brackets: its end could be the port */
	}
	*host = g_strndup(start, (gsize) (end - start));
	*port = g_strdup(colon + 1);
	return true;
}

static struct addrinfo *
look_up_all(const char *text, int flags, GError **error)
{
	g_autofree char *host = NULL, *port = NULL;

	/* The resolver accepts any number as port, and uses its last 16 bits. */
	if (!split(text, &host, &port) ||
	    !g_ascii_string_to_unsigned(port, 10, 0, UINT16_MAX, NULL, NULL)) {
		g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
		            "\"%s\" is not an address: write host:port or [ipv6]:port", text);
		return NULL;
	}

	struct addrinfo  hints = {.ai_flags = flags | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	int              status = getaddrinfo(host, port, &hints, &found);

	if (status != 0) {
		/* EAI_AGAIN: a name server did not answer, and may do so later. */
		g_set_error(error, G_IO_ERROR,
		            status == EAI_AGAIN ? G_IO_ERROR_HOST_UNREACHABLE
		                                : G_IO_ERROR_INVALID_ARGUMENT,
		            "\"%s\": %s", text, gai_strerror(status));
		return NULL;
	}
	return found;
}

static bool
look_up(const char *text, int flags, Address *address, GError **error)
{
	struct addrinfo *found = look_up_all(text, flags, error);

	if (found == NULL)
		return false;
	memcpy(&address->storage, found->ai_addr, found->ai_addrlen);
	address->size = found->ai_addrlen;
	freeaddrinfo(found);
	return true;
}

bool
address_parse(const char *text, Address *address, GError **error)
{
	return look_up(text, AI_NUMERICHOST, address, error);
}

bool
address_resolve(const char *text, Address *address, GError **error)
{
	return look_up(text, AI_PASSIVE, address, error);
}

char *
address_at_port_of(const char *text, const char *other)
{
	return g_strdup_printf("%.*s%s", (int) (strrchr(text, ':') - text), text,
	                       strrchr(other, ':'));
}

bool
address_is_local(const char *text)
{
	g_autofree char *any_port = address_at_port_of(text, ":0");
	Address          address;

	if (!address_parse(any_port, &address, NULL))
		return false;

	int  fd = socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool is_local =
		fd >= 0 && bind(fd, (struct sockaddr *) &address.storage, address.size) == 0;

	if (fd >= 0)
		close(fd);
	return is_local;
}

/* Unlike address_format(), this keeps the interface of a link-local address. */
static char *
format_found(const struct addrinfo *found, const char *text)
{
	char host[NI_MAXHOST] = "";

	getnameinfo(found->ai_addr, found->ai_addrlen, host, sizeof(host), NULL, 0, NI_NUMERICHOST);
	return g_strdup_printf(found->ai_family == AF_INET6 ? "[%s]%s" : "%s%s", host,
	                       strrchr(text, ':'));
}

static bool
is_loopback(const char *numeric)
{
	return g_str_has_prefix(numeric, "127.") || g_str_has_prefix(numeric, "[::1]") ||
	       g_str_has_prefix(numeric, "[::ffff:127.");
}

GStrv
address_list_local(const char *text, GError **error)
{
	struct addrinfo *found = look_up_all(text, AI_PASSIVE, error);

	if (found == NULL)
		return NULL;

	g_autofree char *first = format_found(found, text);
	GPtrArray       *list = g_ptr_array_new();

	for (const struct addrinfo *at = found; at != NULL && found->ai_next != NULL;
	     at = at->ai_next) {
		g_autofree char *one = format_found(at, text);

		if ((is_loopback(one) || !is_loopback(first)) && address_is_local(one) &&
		    !g_ptr_array_find_with_equal_func(list, one, g_str_equal, NULL))
			g_ptr_array_add(list, g_steal_pointer(&one));
	}
	if (list->len == 0)
		g_ptr_array_add(list, g_steal_pointer(&first));
	g_ptr_array_add(list, NULL);
	freeaddrinfo(found);
	return (GStrv) g_ptr_array_free(list, FALSE);
}

static bool
is_wildcard(const Address *address)
{
	const struct sockaddr_in  *in = (const struct sockaddr_in *) &address->storage;
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) &address->storage;

	return in->sin_family == AF_INET6 ? IN6_IS_ADDR_UNSPECIFIED(&in6->sin6_addr)
	                                  : in->sin_addr.s_addr == INADDR_ANY;
}

bool
address_overlaps(const char *a, const char *b)
{
	const char *port_a = strrchr(a, ':'), *port_b = strrchr(b, ':');
	Address     one, other;

	if (address_unix_name(a) != NULL)
		return g_str_equal(a, b);
	if (port_a == NULL || port_b == NULL || atoi(port_a + 1) != atoi(port_b + 1) ||
	    atoi(port_a + 1) == 0)
		return false;
	if (!address_parse(a, &one, NULL) || !address_parse(b, &other, NULL))
		return g_ascii_strcasecmp(a, b) == 0;
	return one.storage.ss_family == other.storage.ss_family &&
	       (is_wildcard(&one) || is_wildcard(&other) ||
	        memcmp(&one.storage, &other.storage, one.size) == 0);
}

TallyKey
address_key(const char *text)
{
	g_autofree char *host = NULL, *port = NULL;
	TallyKey         key = {{0}};
	struct in6_addr  ip;

	if (address_unix_name(text) != NULL) {
		key.bytes[8] = 1; /* no IP address has this key */
		return key;
	}
	if (!split(text, &host, &port))
		return key;
	if (inet_pton(AF_INET6, host, &ip) == 1) {
		memcpy(key.bytes, &ip, IN6_IS_ADDR_V4MAPPED(&ip) ? 16 : 8);
	} else if (inet_pton(AF_INET, host, key.bytes + 12) == 1) {
		key.bytes[10] = key.bytes[11] = 0xFF; /* ::ffff:192.0.2.1 */
	}
	return key;
}

bool
address_needs_ipv6_only(const char *wildcard, const char *other)
{
	Address                    any, ipv4;
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) &any.storage;
	const struct sockaddr_in  *in = (const struct sockaddr_in *) &ipv4.storage;

	return address_resolve(wildcard, &any, NULL) && any.storage.ss_family == AF_INET6 &&
	       IN6_IS_ADDR_UNSPECIFIED(&in6->sin6_addr) && in6->sin6_port != 0 &&
	       address_resolve(other, &ipv4, NULL) && ipv4.storage.ss_family == AF_INET &&
	       in->sin_port == in6->sin6_port;
}

void
address_format(const Address *address, char text[ADDRESS_TEXT_BYTES])
{
	const struct sockaddr_in  *in = (const struct sockaddr_in *) &address->storage;
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) &address->storage;
	bool                       is_ipv6 = address->storage.ss_family == AF_INET6;
	bool                       is_mapped = is_ipv6 && IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr);
	const void *ipv4 = is_mapped ? (const void *) &in6->sin6_addr.s6_addr[12] : &in->sin_addr;
	char        host[INET6_ADDRSTRLEN] = "?";

	if (address->storage.ss_family == AF_UNIX) {
		g_snprintf(text, ADDRESS_TEXT_BYTES, "unix:%s",
		           ((const struct sockaddr_un *) &address->storage)->sun_path);
		return;
	}
	if (is_ipv6 && !is_mapped) {
		inet_ntop(AF_INET6, &in6->sin6_addr, host, sizeof(host));
		g_snprintf(text, ADDRESS_TEXT_BYTES, "[%s]:%u", host, ntohs(in6->sin6_port));
	} else {
		inet_ntop(AF_INET, ipv4, host, sizeof(host));
		g_snprintf(text, ADDRESS_TEXT_BYTES, "%s:%u", host,
		           ntohs(is_mapped ? in6->sin6_port : in->sin_port));
	}
}
