/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seeds.h - the configured nodes through which this one finds the cluster
 *
 * Their names are resolved at the start and every `refresh_ms`, on another thread; all addresses of
 * a name are seeds. While a name does not resolve, they are resolved every SEEDS_RETRY_MS, and the
 * addresses that were found before stay.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "gossip/node_id.h"

typedef struct Seeds Seeds;

#define SEEDS_RETRY_MS 1000

#define SEEDS_COMMA "its host name has a comma; write several seeds as a list: [a:7946, b:7946]"

/* Called each time that the names were resolved, with all addresses. */
typedef void (*SeedsFunc)(const NodeAddress *addresses, unsigned n, void *data);

/* The first of `names` that is not "host:port"; NULL if all are. */
const char *seeds_find_bad(char *const *names);

Seeds *seeds_new(char *const *names, unsigned refresh_ms, SeedsFunc on_resolved, void *data);
void   seeds_free(Seeds *seeds); /* accepts NULL */

/* The next lookup comes within SEEDS_RETRY_MS of the last: the addresses may be out of date. */
void seeds_hurry(Seeds *seeds);

/* The names that have never resolved, up to NULL. Valid until the next SeedsFunc. */
char *const *seeds_get_unknown(const Seeds *seeds);

/*
 * Appends each NodeAddress of a "host:port"; false if it has none. Blocks while DNS is asked: only for
 * the start of the program.
 */
bool seeds_resolve_now(const char *name, GArray *addresses);
