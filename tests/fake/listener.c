/* SPDX-License-Identifier: Apache-2.0 */
/* listener.c - a listener without a socket */
#include "fake/listener.h"

#include "mqtt/packet.h"

Listener fake_listener = {
	.options = {.protocol_levels = 1 << 4 | 1 << MQTT_V5, .max_qos = 2, .is_open = true}};

const ListenerOptions *
listener_options(const Listener *listener)
{
	return &listener->options;
}

const char *
listener_find_revocation(const Listener *listener, const TlsCredential *credential)
{
	(void) listener, (void) credential;
	return NULL;
}

bool
listener_is_withdrawn(const Listener *listener)
{
	(void) listener;
	return false;
}

bool
listener_has_proxy(const Listener *listener)
{
	(void) listener;
	return false;
}

bool
listener_trusts_forwarder(const Listener *listener, const char *address)
{
	(void) listener, (void) address;
	return false;
}

const char *
listener_address(const Listener *listener)
{
	(void) listener;
	return "127.0.0.1:1883";
}

unsigned
listener_count(Listener *listener, int step)
{
	return listener->n_conns += (unsigned) step;
}
