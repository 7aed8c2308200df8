/* SPDX-License-Identifier: Apache-2.0 */
/*
 * node_id.h - the identity of a node in gossip: name, generation and address
 *
 * All three count: the same name with another generation or address is another node
 * (PROTOCOL.md, 2.4).
 *
 * Memory: a NodeId borrows its name, and can be copied like a number.
 */
#pragma once

#include <vibemq/types.h>

/* Room for the text of an address, at most "[ipv6]:port". */
#define NODE_ADDRESS_BYTES 64

typedef struct {
	uint8_t  ip_version; /* 4 or 6 */
	uint8_t  ip[16];     /* in network byte order; with IPv4 the last twelve are 0 */
	uint16_t port;
} NodeAddress;

typedef struct {
	const char *name;
	uint64_t    generation;
	NodeAddress address; /* where the node receives gossip */
} NodeId;

/* "192.0.2.1:7946" or "[2001:db8::7]:7946"; false if it is not numeric. */
bool node_address_parse(const char *text, NodeAddress *address);
void node_address_format(const NodeAddress *address, char text[NODE_ADDRESS_BYTES]);

/* An IPv4 address that was mapped into IPv6 becomes an IPv4 address again. */
struct sockaddr;
NodeAddress node_address_from_socket(const struct sockaddr *from);

bool node_address_equal(const NodeAddress *a, const NodeAddress *b);
bool node_address_is_usable(const NodeAddress *address); /* neither 0.0.0.0, :: nor port 0 */
bool node_address_is_loopback(const NodeAddress *address);

bool node_id_equal(const NodeId *a, const NodeId *b);

/* Hash tables whose keys are NodeIds or NodeAddresses, which the caller owns. */
GHashTable *node_id_table_new(void);
GHashTable *node_address_table_new(void);

/* The step of their hash: the upper 64 bits of a * b, XOR the lower ones. */
uint64_t node_id_fold(uint64_t a, uint64_t b);
