/* SPDX-License-Identifier: Apache-2.0 */
/* address_choice.c - chooses the address that a node advertises if it listens at a wildcard */
#include "gossip/address_choice.h"

#define FOR_EACH_ROUTE(route, around)                 \
	for (const Route *(route) = (around)->routes; \
	     (route) != (around)->routes + (around)->n_routes; (route)++)

/* Returns whether another machine could use the address. A link-local one would need its interface. */
static bool
is_external(const NodeAddress *address)
{
	bool is_link_local =
		address->ip_version == 6 && address->ip[0] == 0xfe && address->ip[1] >> 6 == 2;

	return address->ip_version != 0 && !is_link_local && !node_address_is_loopback(address);
}

static bool
leaves_machine(const Route *route)
{
	return is_external(&route->from) && !node_address_equal(&route->to, &route->from);
}

/*
 * Returns how well this IP version leads to the seeds: 2 if to another machine, 1 if only to this one, or 0.
 * Without seeds the host name counts. With `trusts_names`, an address counts even if it has no route now.
 */
static unsigned
rate_ip_version(const Surroundings *around, uint8_t version, bool trusts_names)
{
	unsigned rate = 0;

	FOR_EACH_ROUTE (route, around)
		if (route->kind == around->routes->kind && route->to.ip_version == version &&
		    is_external(trusts_names ? &route->to : &route->from))
			rate = MAX(rate, node_address_equal(&route->to, &route->from) ? 1u : 2u);
	return rate;
}

/* Returns whether IPv6 is the only way to other nodes. A short loss of IPv4 must open no port. */
static bool
needs_ipv6(const Surroundings *around)
{
	const AddressChoice *current = &around->current;

	FOR_EACH_ROUTE (route, around)
		if (route->kind == ROUTE_TO_HEARD_NODE && route->to.ip_version == 4 &&
		    leaves_machine(route))
			return false;
	if (current->address.ip_version == 6 || current->evidence >= EVIDENCE_HEARD_NODE)
		return current->address.ip_version == 6;
	return rate_ip_version(around, 6, false) >
	               rate_ip_version(around, 4, current->evidence != EVIDENCE_NONE) ||
	       (around->awaits_ipv6 && rate_ip_version(around, 4, true) == 0);
}

static uint8_t
choose_ip_version(const Surroundings *around)
{
	if (around->listening != LISTENS_AT_BOTH)
		return around->listening != LISTENS_AT_IPV4 && needs_ipv6(around) ? 6 : 4;
	FOR_EACH_ROUTE (route, around)
		if (leaves_machine(route))
			return route->from.ip_version;
	FOR_EACH_ROUTE (route, around)
		if (is_external(&route->from) || route->from.ip_version == 6)
			return route->from.ip_version;
	return around->current.address.ip_version;
}

/*
 * Returns the address that the first seed, or else the host name, gives this machine. Returns NULL if
 * that seed is another machine, if the machine's names give several addresses, or if a seed is loopback.
 */
static const NodeAddress *
find_only_own(const Surroundings *around, uint8_t version)
{
	const NodeAddress *own = NULL;

	FOR_EACH_ROUTE (route, around) {
		if (route->from.ip_version != version || route->kind == ROUTE_TO_HEARD_NODE ||
		    (route->kind == ROUTE_TO_HOST_NAME && !is_external(&route->to)))
			continue;
		if (own == NULL && is_external(&route->to) && !leaves_machine(route))
			own = &route->to;
		if (own == NULL || (!leaves_machine(route) && !node_address_equal(own, &route->to)))
			return NULL;
	}
	return own;
}

static Evidence
weigh(const Route *route, const Route *last, bool is_first)
{
	if (!leaves_machine(route))
		return is_external(&route->from) && route->kind != ROUTE_TO_HEARD_NODE
		               ? EVIDENCE_OWN_NAME
		               : EVIDENCE_NONE;
	if (route->kind == ROUTE_TO_HEARD_NODE)
		return EVIDENCE_HEARD_NODE;
	if (last->kind != ROUTE_TO_HEARD_NODE || !node_address_equal(&last->to, &route->to))
		return EVIDENCE_SILENT_SEED;
	return is_first ? EVIDENCE_FIRST_SEED : EVIDENCE_HEARD_SEED;
}

AddressChoice
address_choose(const Surroundings *around)
{
	uint8_t            version = choose_ip_version(around);
	const NodeAddress *own = find_only_own(around, version);
	AddressChoice      best = around->current;
	Evidence           to_beat = around->is_lost ? EVIDENCE_NONE : best.evidence;
	bool               is_first = true;

	/* Only gossip causes this, and the choice must record that, or the node would go back to IPv6. */
	bool returns_to_ipv4 = version == 4 && best.address.ip_version == 6;

	if (around->listening != LISTENS_AT_BOTH && version != best.address.ip_version)
		to_beat = EVIDENCE_NONE;
	if (own != NULL && to_beat <= EVIDENCE_OWN_NAME && !around->is_unreached &&
	    !returns_to_ipv4)
		return (AddressChoice){*own, EVIDENCE_OWN_NAME};
	FOR_EACH_ROUTE (route, around) {
		if (route->from.ip_version != version)
			continue;

		Evidence evidence = weigh(route, &around->routes[around->n_routes - 1], is_first);

		if (evidence > to_beat) {
			best = (AddressChoice){route->from, evidence};
			to_beat = evidence;
		}
		if (best.evidence == EVIDENCE_NONE && route->kind == ROUTE_TO_HOST_NAME)
			best.address = route->to;
		is_first &= !leaves_machine(route);
	}
	if (best.evidence == EVIDENCE_NONE && version == 6)
		best.address = (NodeAddress){.ip_version = 6, .ip = {[15] = 1}};
	return best;
}
