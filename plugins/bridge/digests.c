/* SPDX-License-Identifier: Apache-2.0 */
/* digests.c - has the nodes compare their bridges */
#include "digests.h"

#include "common/settings.h"

#include <internal/digest.h>

/* The choices that are left out have several spellings; describe() adds what they mean. */
#define KEYS "!protocol_version !service in out both *prefix *state_topic alpn"

static const VmqDigestKind bridges = {"bridge", "the bridge ",
                                      "what it forwards depends on the node that runs it",
                                      VMQ_DIGEST_EXPECTED};

/* A client identifier may contain the user name, which may be a token. */
static const char *
get_chosen_id(const RemoteSettings *settings)
{
	const char *id = settings->client_id, *user = settings->username;

	return id == NULL || (user != NULL && strstr(id, user) != NULL) ? "" : id;
}

static char *
describe(const RemoteSettings *settings, const VmqConf *conf)
{
	g_autoptr(GPtrArray) parts = g_ptr_array_new_with_free_func(g_free);

	g_ptr_array_add(parts, vmq_digest_section(conf, KEYS));
	g_ptr_array_add(parts, g_strdup_printf("%d %d %s", settings->protocol, settings->service,
	                                       get_chosen_id(settings)));
	for (unsigned i = 0; i < settings->n_addresses; i++) {
		const RemoteAddress *address = &settings->addresses[i];
		g_autofree char     *host = g_ascii_strdown(address->host, -1);

		g_ptr_array_add(parts, g_strjoin(":", address->tls != NULL ? "mqtts" : "mqtt", host,
		                                 address->port, NULL));
	}
	return vmq_digest_set(parts);
}

void
digests_tell(const GPtrArray *all, const VmqConf *conf)
{
	vmq_digests_remove(&bridges);
	for (unsigned i = 0; i < all->len; i++) {
		const RemoteSettings *settings = all->pdata[i];
		g_autofree char      *text =
			describe(settings, vmq_conf_at(vmq_conf_get(conf, "remotes"), i));

		vmq_digest_add(&bridges, settings->name, text);
	}
}
