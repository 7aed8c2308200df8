/* SPDX-License-Identifier: Apache-2.0 */
/* layers.c - the transports that a listener puts above TCP, as its options say */
#include "net/listener/layers.h"

#include "core/common/core.h"
#include "core/watch/denial_stats.h"
#include "net/listener/recent.h"
#include "net/stream/stream.h"
#include "net/transport/networks.h"
#include "net/transport/proxy.h"
#include "net/transport/websocket.h"

#include <vibemq/log.h>

struct Layers {
	Networks          *proxies;    /* with the PROXY protocol; NULL: it is not used */
	Networks          *forwarders; /* with X-Forwarded-For; NULL: none */
	VmqTls            *tls;
	WebsocketSettings *websocket;
	bool               proxy_identifies;
};

static bool
check_proxy_identity(const LayerSettings *settings, GError **error)
{
	if (!settings->proxy_identifies || (settings->proxies[0] != NULL && !settings->has_tls))
		return true;
	g_set_error_literal(
		error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		settings->has_tls
			? "with proxy_identity, TLS ends at the proxy: remove one of the two"
			: "proxy_identity needs proxy_protocol: true and the addresses of the "
			  "proxies in \"from\", because these can log in as any user");
	return false;
}

/* The client has sent no CONNECT, so its subject stands for its identifier. */
static void
on_tls_refused(const TlsRefusal *refusal)
{
	if (refusal->kind == NULL) { /* it may be a health check, so it is not counted */
		recent_note_uncertified(refusal->address);
		return;
	}

	g_autofree char *id = g_strdup_printf("(%s) %s", refusal->kind, refusal->subject);
	g_autofree char *subject = g_strdup(refusal->subject);
	VmqClient client = {.id = id, .username = refusal->user, .address = refusal->address};

	/* The log would escape each "=". */
	vmq_warn_limited(10000, "tls", "a client is refused: %s: subject=%s address=%s",
	                 refusal->why, g_strdelimit(subject, "=", ':'), refusal->address);
	vmq_counter_add(core.counters.connects_refused, 1);
	recent_note_refusal(&client, NULL, refusal->why);
	denial_stats_add(DENIED_LOGIN, &client, vmq_bytes(refusal->why));
}

Layers *
layers_new(const LayerSettings *settings, GError **error)
{
	Layers *layers = g_new0(Layers, 1);
	bool    is_good = check_proxy_identity(settings, error);

	layers->proxy_identifies = settings->proxy_identifies;
	if (is_good && settings->has_proxy)
		is_good = (layers->proxies = networks_new(settings->proxies, error)) != NULL;
	if (is_good && settings->forwarders[0] != NULL)
		is_good = (layers->forwarders = networks_new(settings->forwarders, error)) != NULL;
	if (is_good && settings->has_tls) {
		TlsSettings tls = settings->tls;

		tls.certificates = settings->certificates;
		tls.on_refused = on_tls_refused;
		tls.records = settings->has_websocket ? TLS_RECORDS_SMALL : TLS_RECORDS_PACKETS;
		is_good = (layers->tls = tls_context_new(&tls, error)) != NULL;
	}
	if (is_good && settings->has_websocket)
		layers->websocket =
			websocket_settings_new(settings->path, settings->origins,
		                               settings->trusts_loopback, layers->forwarders);
	if (!is_good)
		g_clear_pointer(&layers, layers_free);
	return layers;
}

void
layers_succeed(Layers *next, const Layers *present)
{
	if (next->tls != NULL)
		next->tls = tls_context_succeed(next->tls, present != NULL ? present->tls : NULL,
		                                core_limits()->memory_limit);
}

void
layers_free(Layers *layers)
{
	if (layers == NULL)
		return;
	networks_unref(layers->proxies);
	networks_unref(layers->forwarders);
	vmq_tls_free(layers->tls);
	websocket_settings_unref(layers->websocket);
	g_free(layers);
}

bool
layers_apply(const Layers *layers, VmqStream *stream)
{
	if (layers->proxies != NULL) {
		/* Anybody else could claim to have any address. */
		if (!networks_contain(layers->proxies, vmq_stream_get_address(stream))) {
			vmq_warn_limited(
				10000, "listener",
				"refused %s: its address is not in \"from\" of the listener",
				vmq_stream_get_address(stream));
			/* It is not counted, as it may only check whether the port is open. */
			recent_note_host(vmq_stream_get_address(stream),
			                 "its address is not in \"from\" of the "
			                 "listener, which only accepts proxies");
			return false;
		}
		stream_wrap(stream, proxy_accept, GINT_TO_POINTER(layers->proxy_identifies));
	}
	if (layers->tls != NULL)
		stream_wrap(stream, tls_accept, layers->tls);
	if (layers->websocket != NULL)
		stream_wrap(stream, websocket_accept, layers->websocket);
	return true;
}

bool
layers_have_proxy(const Layers *layers)
{
	return layers != NULL && layers->proxies != NULL;
}

bool
layers_trust_forwarder(const Layers *layers, const char *address)
{
	return layers != NULL && networks_contain(layers->forwarders, address);
}

const VmqTls *
layers_get_tls(const Layers *layers)
{
	return layers->tls;
}
