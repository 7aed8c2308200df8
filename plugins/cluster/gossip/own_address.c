/* SPDX-License-Identifier: Apache-2.0 */
/* own_address.c - finds the addresses at which other nodes reach this one */
#include "gossip/own_address.h"

#include "gossip/seeds.h"
#include "gossip/udp.h"

#include <string.h>
#include <unistd.h>

/*
 * Replaces the IP address by the one that packets to `target` leave from. False if there is none,
 * or if it is a loopback address: then `target` is on this machine, and does not show how others
 * reach it.
 */
static bool
use_route_address(const NodeAddress *target, NodeAddress *address)
{
	NodeAddress from;

	if (!udp_route_address(target, &from) || (from.ip_version == 4 && from.ip[0] == 127))
		return false;
	from.port = address->port;
	*address = from;
	return true;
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
own_address_choose(const VmqConf *conf, const char *key, OwnAddress *own, char *const *seeds,
                   GError **error)
{
	NodeAddress *address = &own->address;
	const char  *configured = vmq_conf_get_string(conf, key);
	uint16_t     port = address->port;
	NodeAddress  target;
	char         host[256 + 8] = "";

	if (configured != NULL && !seeds_resolve_now(configured, address)) {
		/* This is no error in the file: the name server may answer the next time. */
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN, "%s: \"%s\" does not resolve",
		            key, configured);
		return false;
	}
	if (configured != NULL && address->port == 0)
		address->port = port;
	if (configured != NULL || node_address_is_usable(address))
		return true;

	own->is_chosen = true;
	for (; *seeds != NULL; seeds++) {
		if (seeds_resolve_now(*seeds, &target) && use_route_address(&target, address))
			return true;
	}
	gethostname(host, 255);
	strcat(host, ":0");
	if (!seeds_resolve_now(host, address))
		*address = (NodeAddress){.ip_version = 4, .ip = {127, 0, 0, 1}};
	address->port = port;
	return true;
}

static bool
is_outdated(const OwnAddress *own)
{
	NodeAddress now = own->address;

	return own->is_chosen &&
	       !(use_route_address(&own->address, &now) && node_address_equal(&now, &own->address));
}

bool
own_address_is_lost(const OwnAddress *own)
{
	return !node_address_is_loopback(&own->address) && is_outdated(own);
}

bool
own_address_update(OwnAddress *own, const NodeAddress *seeds, unsigned n)
{
	if (!is_outdated(own))
		return false;
	for (unsigned i = 0; i < n; i++)
		if (use_route_address(&seeds[i], &own->address))
			return true;
	return false;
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
