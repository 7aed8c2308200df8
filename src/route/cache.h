/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h - caches the router's results, by topic
 *
 * Most messages have a topic that was published before. Each worker keeps the results for such
 * topics until the router changes. A result is stored when its topic is searched for the second
 * time, so topics that are published only once cause no copies.
 *
 * Threads: each worker has a cache of its own.
 * Memory:  up to ROUTE_CACHE_MAX_BYTES for each worker.
 */
#pragma once

#include "route/dispatch.h"

#define ROUTE_CACHE_MAX_BYTES   (16 * 1024 * 1024)
#define ROUTE_CACHE_MAX_MATCHES 64  /* longer results are not stored */
#define ROUTE_CACHE_MAX_TOPIC   256 /* bytes; results for longer topics are not stored */

/* router_match(), and dispatch_assign() on a copy. Results are valid until this worker's next call. */
const Matches *route_cache_match(Router *router, VmqBytes topic, RouteFlags flags);
const Matches *route_cache_assign(Router *router, const Matches *found, RouteFlags flags,
                                  const Job *job);

/* Frees the cache of this worker. */
void route_cache_clear(void);
