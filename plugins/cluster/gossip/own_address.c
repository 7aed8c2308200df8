/* SPDX-License-Identifier: Apache-2.0 */
/* own_address.c - finds the addresses at which other nodes reach this one */
#include "gossip/own_address.h"

#include "gossip/seeds.h"
#include "gossip/udp.h"

#include <vibemq/log.h>

#include <string.h>

struct KnownNames {
	GArray *seeds, *host; /* of NodeAddress */
	bool    awaits_ipv6;  /* as in Surroundings */
};

static Route
find_route(RouteKind kind, const NodeAddress *to)
{
	Route route = {.kind = kind, .to = *to};

	if (kind == ROUTE_TO_HOST_NAME)
		route.from = *to;
	else
		udp_route_address(to, &route.from);
	route.to.port = route.from.port = 0;
	return route;
}

static bool
has_ipv4_route(const GArray *addresses)
{
	for (guint i = 0; i < addresses->len; i++) {
		Route route = find_route(ROUTE_TO_SEED, &g_array_index(addresses, NodeAddress, i));

		if (route.from.ip_version == 4 && !node_address_is_loopback(&route.from))
			return true;
	}
	return false;
}

/*
 * Whether the machine has no route of IPv4, and an address of IPv6 with the global scope 00.
 * getifaddrs() would need a netlink socket, which the systemd unit forbids.
 */
static bool
has_only_ipv6(void)
{
	g_autofree char *routes = NULL, *addresses = NULL;

	return g_file_get_contents("/proc/self/net/route", &routes, NULL, NULL) &&
	       g_file_get_contents("/proc/self/net/if_inet6", &addresses, NULL, NULL) &&
	       !g_regex_match_simple("\n.", routes, G_REGEX_RAW, 0) &&
	       g_regex_match_simple("(?m)^(\\w+ ){3}00 ", addresses, G_REGEX_RAW, 0);
}

KnownNames *
known_names_new(char *const *seeds)
{
	KnownNames      *names = g_new0(KnownNames, 1);
	g_autofree char *host = g_strconcat(g_get_host_name(), ":0", NULL);
	NodeAddress      numeric;

	names->seeds = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	names->host = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	names->awaits_ipv6 = seeds[0] != NULL && seeds[1] == NULL &&
	                     g_str_has_prefix(seeds[0], g_get_host_name()) && has_only_ipv6();
	while (*seeds != NULL &&
	       !(seeds_resolve_now(*seeds, names->seeds) && has_ipv4_route(names->seeds)))
		seeds++;
	/* Whoever writes numbers has chosen the network, and may have no name server. */
	if (*seeds == NULL || !node_address_parse(*seeds, &numeric))
		seeds_resolve_now(host, names->host);
	return names;
}

void
known_names_set_seeds(KnownNames *names, const NodeAddress *seeds, unsigned n)
{
	g_array_set_size(names->seeds, 0);
	g_array_append_vals(names->seeds, seeds, n);
}

void
known_names_free(KnownNames *names)
{
	if (names == NULL)
		return;
	g_array_unref(names->seeds);
	g_array_unref(names->host);
	g_free(names);
}

char *
own_address_get_bound(const VmqConf *conf, const char *key, const char *advertise_key)
{
	const char *bound = vmq_conf_get_string(conf, key);
	const char *told = vmq_conf_get_string(conf, advertise_key);

	if (told != NULL && *told == '[' && g_str_has_prefix(bound, "0.0.0.0:"))
		return g_strconcat("[::]", strchr(bound, ':'), NULL);
	return g_strdup(bound);
}

bool
own_address_init(OwnAddress *own, const VmqConf *conf, const char *key, const char *advertise_key,
                 GError **error)
{
	const char *configured = vmq_conf_get_string(conf, advertise_key);
	NodeAddress bound = own->address;
	g_autoptr(GArray) found = g_array_new(FALSE, FALSE, sizeof(NodeAddress));

	own->listening = bound.ip_version == 6     ? LISTENS_AT_BOTH
	                 : vmq_conf_has(conf, key) ? LISTENS_AT_IPV4
	                                           : LISTENS_AT_IPV6_IF_NEEDED;
	own->is_chosen = configured == NULL && !node_address_is_usable(&bound);
	if (own->is_chosen)
		own->address = (NodeAddress){4, {127, 0, 0, 1}, bound.port};
	if (configured == NULL)
		return true;
	if (!seeds_resolve_now(configured, found)) {
		/* This is no error in the file: the name server may answer the next time. */
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN, "%s: \"%s\" does not resolve",
		            advertise_key, configured);
		return false;
	}
	/* Of a name's addresses, take the first whose IP version is bound, if there is one. */
	own->address = g_array_index(found, NodeAddress, 0);
	for (guint i = 1; i < found->len && bound.ip_version == 4 && own->address.ip_version != 4;
	     i++)
		if (g_array_index(found, NodeAddress, i).ip_version == 4)
			own->address = g_array_index(found, NodeAddress, i);
	if (own->address.port == 0)
		own->address.port = bound.port;
	if (node_address_is_loopback(&own->address) &&
	    g_str_has_prefix(configured, g_get_host_name()))
		vmq_warn("cluster",
		         "%s: \"%s\" gives a loopback address here, so other machines cannot reach "
		         "this node: write its numeric address, or remove the option",
		         advertise_key, configured);
	return true;
}

bool
own_address_is_lost(const OwnAddress *own)
{
	if (own->evidence == EVIDENCE_NONE)
		return false;

	Route route = find_route(ROUTE_TO_SEED, &own->address);

	return !node_address_equal(&route.to, &route.from);
}

bool
own_address_update(OwnAddress *own, const KnownNames *names, const NodeAddress *heard,
                   bool is_unreached)
{
	if (!own->is_chosen ||
	    (heard != NULL && own->evidence == EVIDENCE_FIRST_SEED && !own->adds_ipv6))
		return false;

	g_autofree Route *routes = g_new(Route, names->seeds->len + names->host->len + 1);
	Surroundings      around = {.listening = own->listening,
	                            .current = {own->address, own->evidence},
	                            .is_lost = own_address_is_lost(own),
	                            .is_unreached = is_unreached,
	                            .awaits_ipv6 = names->awaits_ipv6,
	                            .routes = routes};

	for (guint i = 0; i < names->seeds->len; i++)
		routes[around.n_routes++] =
			find_route(ROUTE_TO_SEED, &g_array_index(names->seeds, NodeAddress, i));
	for (guint i = 0; i < names->host->len; i++)
		routes[around.n_routes++] =
			find_route(ROUTE_TO_HOST_NAME, &g_array_index(names->host, NodeAddress, i));
	if (heard != NULL)
		routes[around.n_routes++] = find_route(ROUTE_TO_HEARD_NODE, heard);

	AddressChoice choice = address_choose(&around);

	choice.address.port = own->address.port;
	own->address = choice.address;
	own->evidence = choice.evidence;
	return !node_address_equal(&own->address, &around.current.address);
}

bool
own_address_update_ipv6(OwnAddress *own)
{
	bool added = own->adds_ipv6;

	own->adds_ipv6 =
		own->address.ip_version == 6 && own->listening == LISTENS_AT_IPV6_IF_NEEDED;
	return own->adds_ipv6 != added;
}

bool
own_address_check(const VmqConf *conf, const char *key, GError **error)
{
	const char *text = vmq_conf_get_string(conf, key);
	NodeAddress address;

	if (text == NULL || !node_address_parse(text, &address))
		return true;
	address.port = 1; /* 0 means the one that is bound */
	if (node_address_is_usable(&address))
		return true;
	vmq_conf_set_error(conf, error, key,
	                   "other nodes cannot reach \"%s\": write the address that this node has "
	                   "for them",
	                   text);
	return false;
}
