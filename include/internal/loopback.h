/* SPDX-License-Identifier: Apache-2.0 */
/* loopback.h - whether a client is on this machine; not installed. Any thread. */
#pragma once

#include <vibemq/http.h>

/*
 * Whether a host, with or without a port, is "localhost" or a loopback address, or the text names a
 * Unix socket. No name is resolved.
 */
VMQ_EXPORT bool vmq_address_is_loopback(const char *address);

/* Whether a request shows that it has passed a proxy, so that its loopback address says nothing. */
VMQ_EXPORT bool vmq_http_is_forwarded(const VmqHttpRequest *request);
