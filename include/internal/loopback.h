/* SPDX-License-Identifier: Apache-2.0 */
/* loopback.h - whether only this machine can reach an address; not installed. Any thread. */
#pragma once

#include <vibemq/types.h>

/*
 * Whether a host, with or without a port, is "localhost" or a loopback address, or the text names a
 * Unix socket. No name is resolved.
 */
VMQ_EXPORT bool vmq_address_is_loopback(const char *address);
