/* SPDX-License-Identifier: Apache-2.0 */
/*
 * address.h - "host:port" and "unix:/path" as text and as a socket address
 *
 * Threads: any. address_resolve() may wait for DNS, so use it at start-up only.
 * Fails:   with a message that quotes the address.
 */
#pragma once

#include "run/tally.h"

#include <vibemq/types.h>

#include <sys/socket.h>

typedef struct {
	struct sockaddr_storage storage;
	socklen_t               size;
} Address;

/* Enough for any text of address_format(). */
#define ADDRESS_TEXT_BYTES 128

/* What follows "unix:", or NULL. For a listener this is a path, for a client its process. */
const char *address_unix_name(const char *text);

/* Numeric addresses only: "192.0.2.1:1883", "[2001:db8::1]:1883". */
bool address_parse(const char *text, Address *address, GError **error);

/* Host names, too: returns the first address that the resolver finds. */
bool address_resolve(const char *text, Address *address, GError **error);

/*
 * The numeric addresses at which to listen for this one, in the resolver's order; never an empty list.
 * Of a name, it leaves out the addresses that this machine lacks, and, if the first one is a loopback
 * address, those that are not. May wait for DNS.
 */
GStrv address_list_local(const char *text, GError **error);

/* The host of `text` with the port of `other`. The caller frees it. */
char *address_at_port_of(const char *text, const char *other);

/* Whether the host is a numeric address of this machine. */
bool address_is_local(const char *text);

/*
 * Whether only one socket can listen at these two addresses: they have the same port, and the same
 * IP address, or one of them is a wildcard such as 0.0.0.0. With port 0 the kernel chooses
 * different ports. Host names are compared as text.
 */
bool address_overlaps(const char *a, const char *b);

/*
 * Identifies a host, to count its connections. For IPv6 these are the first 64 bits of the address:
 * a host normally can use all addresses that begin with them. All clients of Unix sockets count as
 * one host. `text` is from address_format().
 */
TallyKey address_key(const char *text);

/*
 * Whether `wildcard` is "[::]:port" and `other` an IPv4 address of the same port. The socket at
 * `wildcard` must then accept IPv6 only, or the other address cannot be bound. May wait for DNS.
 */
bool address_needs_ipv6_only(const char *wildcard, const char *other);

/* An IPv4 address that is mapped into IPv6 is written as IPv4. */
void address_format(const Address *address, char text[ADDRESS_TEXT_BYTES]);
