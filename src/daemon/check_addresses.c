/* SPDX-License-Identifier: Apache-2.0 */
/* check_addresses.c - the part of --check-config for the addresses at which plugins will listen */
#include "daemon/check_addresses.h"

#include "conf/conf.h"
#include "conf/node.h"
#include "net/stream/acceptor.h"
#include "net/transport/address.h"

#include <gio/gio.h>
#include <stdio.h>
#include <unistd.h>

#include <internal/stream.h>

typedef struct {
	const VmqConf *conf;    /* its section; NULL for a default listener */
	const char    *key;     /* its option in that section; NULL for a listener */
	const char    *address; /* interned; numeric, unless it does not resolve */
	bool           is_udp, is_ipv6_only;
} Socket;

static GSList *of_plugins;

/* Only the first address of a host name must be free. For the others, a start merely warns. */
static const char *
resolve(const char *address)
{
	g_auto(GStrv) all = address_list_local(address, NULL);

	return g_intern_string(all != NULL ? all[0] : address);
}

void
vmq_check_address(const VmqConf *conf, const char *key, const char *address, int type)
{
	Socket one = {conf, key, resolve(address), .is_udp = type == SOCK_DGRAM};

	of_plugins = g_slist_append(of_plugins, g_memdup2(&one, sizeof(one)));
}

static bool
takes_ipv4_of(const Socket *wildcard, const Socket *other)
{
	return !wildcard->is_ipv6_only &&
	       address_needs_ipv6_only(wildcard->address, other->address);
}

static bool
check_pair(const Socket *first, const Socket *second, GError **error)
{
	if (first->is_udp != second->is_udp ||
	    !(address_overlaps(first->address, second->address) || takes_ipv4_of(first, second) ||
	      takes_ipv4_of(second, first)))
		return true;

	g_autofree char *place =
		first->conf != NULL ? node_place_text(first->conf->place) : g_strdup("the default");

	vmq_conf_set_error(second->conf, error, second->key,
	                   "%s is taken by the %s at %s, %s: give one of them another address",
	                   second->address, first->key != NULL ? "plugin" : "listener",
	                   first->address, place);
	return false;
}

bool
check_addresses_compare(const Settings *settings, GError **error)
{
	g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(Socket));

	for (unsigned i = 0; i < settings->n_listeners; i++) {
		const SettingsListener *listener = &settings->listeners[i];
		Socket one = {listener->conf, .address = resolve(listener->address)};

		for (unsigned k = 0; k < settings->n_listeners; k++)
			one.is_ipv6_only |= address_needs_ipv6_only(one.address,
			                                            settings->listeners[k].address);
		g_array_append_val(all, one);
	}
	for (const GSList *link = of_plugins; link != NULL; link = link->next)
		g_array_append_vals(all, link->data, 1);

	g_autofree char *control = g_strconcat("unix:", settings->control_path, NULL);

	if (settings->control != NULL && settings->control_path != NULL)
		g_array_append_vals(all, &(Socket){settings->control, "path", control}, 1);
	/* The listeners have already been compared with each other. */
	for (guint i = settings->n_listeners; i < all->len; i++)
		for (guint k = 0; k < i; k++)
			if (!check_pair(&g_array_index(all, Socket, k),
			                &g_array_index(all, Socket, i), error))
				return false;
	return true;
}

void
check_addresses_try(void)
{
	for (const GSList *link = of_plugins; link != NULL; link = link->next) {
		const Socket *one = link->data;
		g_autoptr(GError) problem = NULL;
		int fd = one->is_udp ? -1 : acceptor_bind(one->address, false, false, &problem);

		if (fd >= 0)
			close(fd);
		if (one->is_udp && !address_is_local(one->address))
			g_set_error(&problem, G_IO_ERROR, G_IO_ERROR_FAILED,
			            "cannot listen on %s: this machine does not have the address",
			            one->address);
		if (problem == NULL)
			continue;
		conf_prefix_place(one->conf, one->key, &problem);
		fprintf(stderr, "%s%s\n", problem->message,
		        g_error_matches(problem, G_IO_ERROR, G_IO_ERROR_ADDRESS_IN_USE)
		                ? "; this is right if it is the running broker"
		                : "");
	}
}
