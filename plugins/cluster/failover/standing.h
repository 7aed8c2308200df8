/* SPDX-License-Identifier: Apache-2.0 */
/*
 * standing.h - tells a node that is cut off from the last survivor
 *
 * Both hear too few members, and an external store accepts the proposals of both. So such a node
 * proposes nothing but a *roll call* in the map, which any node that may act answers. If a call stays
 * open, the others are dead or as lonely, and a caller answers it itself. Compare-and-swap lets only
 * one do that.
 *
 * The built-in store needs no roll call, as a minority cannot change its map.
 *
 * Pure.        Owner: the agent.
 */
#pragma once

#include "failover/placement.h"

typedef enum {
	STANDING_MAJORITY, /* it hears most members; or half of them, and has joined */
	STANDING_ASKING,
	STANDING_ISOLATED, /* a node that it does not hear has answered; it keeps asking */
	STANDING_SURVIVOR, /* it has answered itself, or hears the node that has */
} StandingState;

/* All zeros at first. */
typedef struct {
	StandingState state;
	uint64_t      call;     /* the one whose answer it awaits; 0: none */
	uint64_t      answerer; /* of its last call */
	int64_t       call_ms;  /* when it may call next */
	int64_t       open_ms;  /* since when the others could have answered */
	unsigned      n_reads;  /* answers of the store since then */
} Standing;

/* With the saved map, at each tick. */
void standing_update(Standing *standing, const Viewpoint *self, const Map *map, bool has_joined);

/* A request to the store has ended. While this node misses the store, so may the others. */
void standing_note_store(Standing *standing, bool has_answered, int64_t now_ms);

/* Whether the node may propose what plan.h says. */
bool standing_may_act(const Standing *standing);

/* A draft of the next map, with a call or an answer; NULL: neither is due. */
Map *standing_plan(Standing *standing, const Viewpoint *self, const Map *map);
