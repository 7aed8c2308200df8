/* SPDX-License-Identifier: Apache-2.0 */
/*
 * isolation.h - decides whether a node that reaches too few others is isolated, or the last survivor
 *
 * Such a node may be cut off from a working cluster (*isolated*), or the others may be dead (it is
 * a *survivor*). Only a survivor should change the map (store/map.h), but an external store, such
 * as etcd, would let both. So the node writes a *roll call* into the map. Any node that reaches
 * enough members, or is a known survivor, writes an answer there. If none does, the others are dead
 * or cut off, too. The caller then answers its own call, and so becomes the survivor.
 * Compare-and-swap lets only one caller do that.
 *
 * The built-in store needs no roll call, as a minority cannot change its map.
 *
 * This module does no I/O and reads no clock.
 *
 * Owner: the agent.
 */
#pragma once

#include "agent/placement.h"

typedef enum {
	/* The node reaches more than half of the members. Once it has joined, half is enough. */
	ISOLATION_MAJORITY,

	ISOLATION_ASKING,
	ISOLATION_ISOLATED, /* A node that this one cannot reach has answered the roll call. */
	ISOLATION_SURVIVOR, /* This node, or one that it hears, has answered the roll call. */
} IsolationState;

/* All fields start as 0. */
typedef struct {
	IsolationState state;

	/* The roll call that awaits an answer, named by the map version that began it; or 0. */
	uint64_t call;

	uint64_t answerer; /* The ID of the process that answered the last roll call. */
	int64_t  call_ms;  /* The node may start its next roll call at this time. */
	int64_t  open_ms;  /* The wait for an answer to `call` began or restarted at this time. */
	unsigned n_reads;  /* The number of successful reads of the store since `open_ms`. */
} Isolation;

/* Updates the state from the map that this node has saved. Call it at each tick of the agent. */
void isolation_update(Isolation *isolation, const Viewpoint *self, const Map *map, bool has_joined);

/*
 * Records the outcome of a request to the store. A failure restarts the wait for an answer
 * to the roll call, as the others may be unable to reach the store, too.
 */
void isolation_note_store(Isolation *isolation, bool has_answered, int64_t now_ms);

/* Returns whether the node may propose ordinary changes of the map (plan.h), such as a failover. */
bool isolation_may_act(const Isolation *isolation);

/* Returns a draft of the next map with a roll call or an answer, or NULL if neither is due. */
Map *isolation_plan(Isolation *isolation, const Viewpoint *self, const Map *map);
