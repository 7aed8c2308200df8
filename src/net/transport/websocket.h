/* SPDX-License-Identifier: Apache-2.0 */
/*
 * websocket.h - the transport that lets browsers in: WebSocket (RFC 6455) as a server
 *
 * MQTT packets travel in binary frames, whose boundaries mean nothing [MQTT-6.0.0-2]. But some
 * clients read only the first packet of a frame, so each packet is sent in a frame of its own.
 */
#pragma once

#include "net/transport/networks.h"
#include "net/transport/transport.h"

#include <vibemq/types.h>

/* vibemqd.yaml(5), websocket of a listener. Immutable. */
typedef struct WebsocketSettings WebsocketSettings;

#define WEBSOCKET_ANY_ORIGIN "*"

/*
 * `path`: NULL for any. `origins`: NULL-terminated; pages of other origins are refused.
 * `forwarders`: the proxies whose X-Forwarded-For counts, or NULL. Copies or references all.
 *
 * If `origins` is NULL or empty, all pages may connect. But a browser lends each of them its place
 * in the network and its user's certificate, so some are marked with Transport.is_foreign_page, and
 * have neither a certificate nor a user:
 *
 * - with a certificate, a page whose origin is not the host that it connects to;
 * - otherwise, with `trusts_loopback`, a page that does not come from this machine.
 *
 * With `origins`, the same mark is given to an origin that is not listed, but equals the Host field.
 */
WebsocketSettings *websocket_settings_new(const char *path, const char *const *origins,
                                          bool trusts_loopback, Networks *forwarders);
WebsocketSettings *websocket_settings_ref(WebsocketSettings *settings);
void               websocket_settings_unref(WebsocketSettings *settings); /* accepts NULL */

/*
 * Whether a plugin decides on logins. nginx must then pass requests on, so no client counts as one of this
 * machine. Call it before clients are accepted.
 */
void websocket_set_plugins_decide(bool decide);

/* Above `lower`, which it takes over. `settings` is a WebsocketSettings, which it references. */
Transport *websocket_accept(Transport *lower, void *settings);
