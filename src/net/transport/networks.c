/* SPDX-License-Identifier: Apache-2.0 */
/* networks.c - the networks of trusted proxies */
#include "net/transport/networks.h"

#include "net/transport/address.h"

#include <gio/gio.h>

Networks *
networks_new(const char *const *texts, GError **error)
{
	GPtrArray *masks = g_ptr_array_new_with_free_func(g_object_unref);

	for (; *texts != NULL; texts++) {
		GInetAddressMask *mask = g_inet_address_mask_new_from_string(*texts, NULL);

		if (mask == NULL) {
			g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
			            "\"%s\" is not a network: write an IP address or one like "
			            "10.0.0.0/8",
			            *texts);
			g_ptr_array_unref(masks);
			return NULL;
		}
		g_ptr_array_add(masks, mask);
	}
	return masks;
}

Networks *
networks_ref(Networks *networks)
{
	return networks != NULL ? g_ptr_array_ref(networks) : NULL;
}

void
networks_unref(Networks *networks)
{
	if (networks != NULL)
		g_ptr_array_unref(networks);
}

bool
networks_contain(const Networks *networks, const char *address)
{
	g_autofree char *host = NULL;
	g_autoptr(GInetAddress) parsed = NULL;
	const char *port = strrchr(address, ':');

	if (networks == NULL)
		return false;
	if (address_unix_name(address) != NULL)
		return true;
	if (*address == '[')
		host = g_strndup(address + 1, strcspn(address + 1, "]"));
	else
		host = g_strndup(address,
		                 port != NULL ? (gsize) (port - address) : strlen(address));
	parsed = g_inet_address_new_from_string(host);
	for (guint i = 0; parsed != NULL && i < networks->len; i++)
		if (g_inet_address_mask_matches(networks->pdata[i], parsed))
			return true;
	return false;
}
