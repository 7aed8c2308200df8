/* SPDX-License-Identifier: Apache-2.0 */
/* node_id.c - the identity of a node in gossip */
#include "gossip/node_id.h"

#include <vibemq/hash.h>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>

bool
node_address_parse(const char *text, NodeAddress *address)
{
	const char *colon = strrchr(text, ':');
	bool        is_v6 = *text == '[';
	char       *end;

	if (colon == NULL || colon == text || !g_ascii_isdigit(colon[1]) ||
	    (is_v6 && colon[-1] != ']'))
		return false;

	guint64          port = g_ascii_strtoull(colon + 1, &end, 10);
	g_autofree char *host = is_v6 ? g_strndup(text + 1, (gsize) (colon - text - 2))
	                              : g_strndup(text, (gsize) (colon - text));

	if (*end != '\0' || port > UINT16_MAX)
		return false;
	*address = (NodeAddress){.ip_version = is_v6 ? 6 : 4, .port = (uint16_t) port};
	return inet_pton(is_v6 ? AF_INET6 : AF_INET, host, address->ip) == 1;
}

void
node_address_format(const NodeAddress *address, char text[NODE_ADDRESS_BYTES])
{
	char host[INET6_ADDRSTRLEN];

	inet_ntop(address->ip_version == 6 ? AF_INET6 : AF_INET, address->ip, host, sizeof(host));
	g_snprintf(text, NODE_ADDRESS_BYTES, address->ip_version == 6 ? "[%s]:%u" : "%s:%u", host,
	           address->port);
}

NodeAddress
node_address_from_socket(const struct sockaddr *from)
{
	NodeAddress address = {.ip_version = 4};

	if (from->sa_family == AF_INET) {
		const struct sockaddr_in *in = (const struct sockaddr_in *) from;

		address.port = ntohs(in->sin_port);
		memcpy(address.ip, &in->sin_addr, 4);
		return address;
	}

	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *) from;

	address.port = ntohs(in6->sin6_port);
	if (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr)) {
		memcpy(address.ip, &in6->sin6_addr.s6_addr[12], 4);
	} else {
		address.ip_version = 6;
		memcpy(address.ip, &in6->sin6_addr, 16);
	}
	return address;
}

bool
node_address_equal(const NodeAddress *a, const NodeAddress *b)
{
	return a->ip_version == b->ip_version && a->port == b->port &&
	       memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

bool
node_address_is_usable(const NodeAddress *address)
{
	static const uint8_t zero[16];

	return address->port != 0 && memcmp(address->ip, zero, sizeof(zero)) != 0;
}

bool
node_address_is_loopback(const NodeAddress *address)
{
	static const uint8_t loopback[16] = {[15] = 1};

	return address->ip_version == 4 ? address->ip[0] == 127
	                                : memcmp(address->ip, loopback, sizeof(loopback)) == 0;
}

bool
node_id_equal(const NodeId *a, const NodeId *b)
{
	return a->generation == b->generation &&
	       node_address_equal(&a->address, &b->address) &&
	       strcmp(a->name, b->name) == 0;
}

/* ---- hash tables ---- */

/* In halves, as machines with 32 bits have no type for the product. */
uint64_t
node_id_fold(uint64_t a, uint64_t b)
{
	uint64_t a_low = (uint32_t) a, a_high = a >> 32;
	uint64_t b_low = (uint32_t) b, b_high = b >> 32;
	uint64_t first = a_high * b_low + (a_low * b_low >> 32);
	uint64_t second = a_low * b_high + (uint32_t) first;

	return a * b ^ (a_high * b_high + (first >> 32) + (second >> 32));
}

/*
 * Multiplies, as wyhash does, with a random key of this process: nobody outside can choose
 * identities that all have the same hash.
 */
static uint64_t
add_to_hash(uint64_t hash, uint64_t word)
{
	static uint64_t key;

	if (key == 0)
		key = (uint64_t) g_random_int() << 32 | g_random_int() | 1;
	return node_id_fold(hash ^ word ^ key, key ^ UINT64_C(0x9e3779b97f4a7c16));
}

static uint64_t
add_address_to_hash(uint64_t hash, const NodeAddress *address)
{
	uint64_t words[2];

	memcpy(words, address->ip, sizeof(words));
	return add_to_hash(add_to_hash(add_to_hash(hash, words[0]), words[1]), address->port);
}

static guint
hash_address(const void *address)
{
	return (guint) add_address_to_hash(0, address);
}

static gboolean
equal_addresses(const void *a, const void *b)
{
	return node_address_equal(a, b);
}

static guint
hash_id(const void *data)
{
	const NodeId *id = data;
	uint64_t      hash = add_to_hash(vmq_str_hash(id->name), id->generation);

	return (guint) add_address_to_hash(hash, &id->address);
}

static gboolean
equal_ids(const void *a, const void *b)
{
	return node_id_equal(a, b);
}

GHashTable *
node_id_table_new(void)
{
	return g_hash_table_new(hash_id, equal_ids);
}

GHashTable *
node_address_table_new(void)
{
	return g_hash_table_new(hash_address, equal_addresses);
}
