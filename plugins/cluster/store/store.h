/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h - where the cluster map is kept: read, and compare-and-swap
 *
 * A store promises one thing: for each version there is one map, which was proposed by somebody who
 * knew the version before. It promises no time. An answer may come late, in any order or never, and
 * a swap without an answer, or with an error, may still take effect.
 *
 * So an answer does not say whether a swap has won. It has a map that the store has chosen, and the
 * caller looks at what that says. The caller repeats its requests; a store need not.
 *
 * Threads: one. No answer comes from within read() or swap().
 */
#pragma once

#include "store/map.h"

/*
 * `known` is the version that the caller knew when it asked: that of read(), or the one before that of
 * swap(). If `error` is NULL, `map` is what the store had at some moment after the request; NULL: it
 * had nothing. A version below `known` thus means that the store has lost data.
 */
typedef void (*StoreAnswerFunc)(void *data, uint64_t known, const Map *map, const GError *error);

typedef struct Store Store;

typedef struct {
	void (*read)(Store *store, uint64_t known);

	/*
	 * Stores the sealed map `next` if the store has the version before it, of the same cluster; or
	 * version 1 if it has nothing.
	 */
	void (*swap)(Store *store, const Map *next);

	/*
	 * For an operator. Stores `latest` if the store has nothing, a damaged map, or an older one of
	 * the same cluster. `known` is its version. NULL in a store that the nodes keep themselves.
	 */
	void (*restore)(Store *store, const Map *latest);
} StoreOps;

/* The first member of each implementation. Its user sets `on_answer` and `data`. */
struct Store {
	const StoreOps *ops;
	StoreAnswerFunc on_answer;
	void           *data;
};
