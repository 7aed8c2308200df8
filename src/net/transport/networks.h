/* SPDX-License-Identifier: Apache-2.0 */
/*
 * networks.h - the networks of proxies that are trusted to tell the addresses of their clients
 *
 * Threads: immutable; any.
 */
#pragma once

#include <vibemq/types.h>

typedef GPtrArray Networks;

/* `texts` are like "10.0.0.0/8", and end with NULL. NULL with `error` if one is wrong. */
Networks *networks_new(const char *const *texts, GError **error);
Networks *networks_ref(Networks *networks);   /* accepts NULL */
void      networks_unref(Networks *networks); /* accepts NULL */

/*
 * `address` is from address_format(). Clients of a Unix socket are in all networks, as the file of the
 * socket says who may connect. Nobody is in NULL.
 */
bool networks_contain(const Networks *networks, const char *address);
