/* SPDX-License-Identifier: Apache-2.0 */
/*
 * proxy.h - the transport that reads the header of a proxy: PROXY protocol, versions 1 and 2
 *
 * HAProxy, nginx and load balancers send it before everything else, so that the broker learns the
 * address of the client.
 */
#pragma once

#include "net/transport/transport.h"

#include <vibemq/types.h>

/* A whole header is not longer than this; version 2 allows more, but nobody sends it. */
#define PROXY_HEADER_MAX 4096

typedef enum { PROXY_COMPLETE, PROXY_NEED_MORE, PROXY_INVALID } ProxyResult;

/*
 * *size: how long the header is. *address: the client's, to be freed; NULL if the header names
 * none.
 */
ProxyResult proxy_parse(VmqBytes bytes, size_t *size, char **address);

/*
 * For a header that is PROXY_COMPLETE. *name: the Common Name of the client's certificate, to be freed;
 * NULL unless the proxy has verified one. False: it has, but does not tell exactly one usable name.
 */
bool proxy_read_name(VmqBytes header, char **name);

/* Above `lower`, which it takes over. Unless `identifies` is NULL, that name is the user. */
Transport *proxy_accept(Transport *lower, void *identifies);
