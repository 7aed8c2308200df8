/* SPDX-License-Identifier: Apache-2.0 */
/*
 * standing.h - decides whether a node that reaches too few others is isolated, or the last survivor
 *
 * An external store, such as etcd, would let either kind of node change the map (store/map.h), but
 * only a survivor should. So such a node first writes nothing but a *roll call* into the map. Any
 * node that reaches enough members, or is a known survivor, answers it there. If the call stays
 * unanswered, the others are dead or equally isolated, and a caller answers it itself.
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
	/* The node reaches most members. Exactly half is enough once it has joined. */
	STANDING_MAJORITY,

	STANDING_ASKING,
	STANDING_ISOLATED, /* A node that this one cannot reach has answered the roll call. */
	STANDING_SURVIVOR, /* This node, or one that it hears, has answered the roll call. */
} StandingState;

/* This is the node's state in roll calls. It starts with all fields 0. */
typedef struct {
	StandingState state;

	/* This is the map version of the roll call whose answer the node awaits, or 0. */
	uint64_t call;

	uint64_t answerer; /* This process has answered the node's last call. */
	int64_t  call_ms;  /* The node may call again at this time. */
	int64_t  open_ms;  /* The wait for an answer to `call` began or restarted at this time. */
	unsigned n_reads;  /* The store was read successfully this often since `open_ms`. */
} Standing;

/* Updates the state from the map that this node has saved. Call it at each tick of the agent. */
void standing_update(Standing *standing, const Viewpoint *self, const Map *map, bool has_joined);

/*
 * Reports whether a request to the store has succeeded. A failure restarts the wait for an answer,
 * as the others may be unable to reach the store, too.
 */
void standing_note_store(Standing *standing, bool has_answered, int64_t now_ms);

/* Returns whether the node may propose ordinary changes of the map (plan.h), such as a failover. */
bool standing_may_act(const Standing *standing);

/* Returns a draft of the next map with a roll call or an answer, or NULL if neither is due. */
Map *standing_plan(Standing *standing, const Viewpoint *self, const Map *map);
