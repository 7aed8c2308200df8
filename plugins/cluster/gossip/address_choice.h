/* SPDX-License-Identifier: Apache-2.0 */
/*
 * address_choice.h - chooses the address that a node advertises if it listens at a wildcard
 *
 * Names are a weak guide: a machine's own name may give a loopback address, or one for each of its
 * networks. So a node starts with a guess, and replaces it when there is better evidence, such as
 * gossip from another machine. Otherwise an address stays for as long as the machine has it,
 * because a change interrupts the node's links.
 *
 * Pure: the caller resolves the names, and asks the kernel for the routes.
 */
#pragma once

#include "gossip/node_id.h"

/* Why a node believes that others reach it at an address. Later values are better. */
typedef enum {
	EVIDENCE_NONE,        /* Only a loopback address is known. */
	EVIDENCE_OWN_NAME,    /* A seed or the host name gives this machine the address. */
	EVIDENCE_SILENT_SEED, /* The route to a seed on another machine leaves from it. */
	EVIDENCE_HEARD_NODE,  /* So does the route to a machine whose gossip was accepted. */
	EVIDENCE_HEARD_SEED,  /* That machine is a seed. */
	EVIDENCE_FIRST_SEED,  /* It is the first seed on another machine. */
} Evidence;

typedef struct {
	NodeAddress address; /* Its port means nothing. */
	Evidence    evidence;
} AddressChoice;

typedef enum { LISTENS_AT_IPV4, LISTENS_AT_IPV6_IF_NEEDED, LISTENS_AT_BOTH } Listening;

typedef enum { ROUTE_TO_SEED, ROUTE_TO_HOST_NAME, ROUTE_TO_HEARD_NODE } RouteKind;

/*
 * Packets to `to` leave from `from`, whose ip_version is 0 if there is no route. For the host name the
 * two are equal, because its address may lead here through NAT. All ports are 0.
 */
typedef struct {
	RouteKind   kind;
	NodeAddress to, from;
} Route;

typedef struct {
	Listening     listening;
	AddressChoice current; /* At the start, this is 127.0.0.1 without evidence. */
	bool          is_lost; /* The machine does not have the current address any more. */
	bool is_unreached;     /* The node has dialled a peer a while ago, but none dials back. */

	/* The only seed is the node's own name, and the machine has only IPv6. */
	bool awaits_ipv6;

	/* The seeds come first, in their order. The route to a heard node comes last. */
	const Route *routes;
	unsigned     n_routes;
} Surroundings;

/* If the result is an IPv6 address, the node has to listen at IPv6. */
AddressChoice address_choose(const Surroundings *around);
