/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layers.h - the transports that a listener puts above TCP, as its options say
 *
 * From below: the header of a proxy, TLS, WebSocket. Each may be left out.
 */
#pragma once

#include "net/tls/tls.h"

#include <vibemq/stream.h>

#define LAYERS_MAX_CERTIFICATES 16
#define LAYERS_MAX_ITEMS        64 /* origins, and addresses of proxies */

typedef struct {
	bool        has_proxy;
	bool        proxy_identifies; /* it tells the names in the certificates of its clients */
	const char *proxies[LAYERS_MAX_ITEMS + 1]; /* "10.0.0.0/8"; none: nobody may connect */

	bool           has_tls;
	TlsSettings    tls; /* its certificates are those below */
	TlsCertificate certificates[LAYERS_MAX_CERTIFICATES];

	bool        has_websocket;
	bool        trusts_loopback; /* see websocket_settings_new() */
	const char *path; /* NULL: any */
	const char *origins[LAYERS_MAX_ITEMS + 1];
	const char *forwarders[LAYERS_MAX_ITEMS + 1]; /* whose X-Forwarded-For counts */
} LayerSettings;

typedef struct Layers Layers;

/* Reads the files that the settings name. NULL with `error` if one cannot be used. */
Layers *layers_new(const LayerSettings *settings, GError **error);
void    layers_free(Layers *layers); /* accepts NULL */

/* Call it before `next` replaces `present`, which may be NULL, so that TLS sessions can be resumed. */
void layers_succeed(Layers *next, const Layers *present);

/* For a connection that was just accepted. False: it must be closed, and the log says why. */
bool layers_apply(const Layers *layers, VmqStream *stream);

bool layers_have_proxy(const Layers *layers); /* accepts NULL */

/* Whether X-Forwarded-For counts if it comes from this address. Accepts NULL. */
bool layers_trust_forwarder(const Layers *layers, const char *address);

const VmqTls *layers_get_tls(const Layers *layers); /* NULL: there is none */
