/* SPDX-License-Identifier: Apache-2.0 */
/*
 * subnet.h - an IP address, or a network of them, as a plain value
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#define SUBNET_MAX_BITS   128
#define SUBNET_TEXT_BYTES 56

typedef struct {
	uint8_t bytes[SUBNET_MAX_BITS / 8]; /* the bits behind `n_bits` are 0 */
	uint8_t n_bits;
	bool    is_ipv6;
} Subnet;

/* Reads "192.0.2.1", "10.0.0.0/8" or "2001:db8::/32". IPv4 that is mapped into IPv6 becomes IPv4. */
bool subnet_parse(const char *text, Subnet *subnet, GError **error);

/* The host in a text of address_format(). False: it is a Unix socket. */
bool subnet_of_client(const char *address, Subnet *host);

/* The network of so many bits in which `subnet` is. */
Subnet subnet_widen(const Subnet *subnet, unsigned n_bits);

/* Whether a text of address_format() is in the network. */
bool subnet_contains(const Subnet *subnet, const char *address);

/* Equal networks have equal texts. That of a single address has no slash. */
void subnet_format(const Subnet *subnet, char text[SUBNET_TEXT_BYTES]);
