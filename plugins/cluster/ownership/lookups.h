/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lookups.h - which claims of a peer can be answered
 *
 * For each claim a worker looks up whether this node has the session. The claims of one frame are a
 * batch. A batch can be answered when its sessions and those of all earlier batches have been looked
 * up.
 *
 * Pure.    Owner: a ClaimsPeer.
 */
#pragma once

#include <vibemq/types.h>

/* All zeros: none. */
typedef struct {
	GQueue   batches;
	uint64_t n_finished; /* batches that are not in the queue any more, ever */
} Lookups;

/* A new batch, which is not complete until lookups_done() was called for itself. Returns its number. */
uint64_t lookups_begin(Lookups *lookups);

/* One more session of the latest batch is being looked up; `claim` is the last claim in it. */
void lookups_add(Lookups *lookups);
void lookups_set_last(Lookups *lookups, uint64_t claim);

/* False if the batch was dropped. */
bool lookups_done(Lookups *lookups, uint64_t batch);

/* Removes the first batch and sets `claim` to the last one in it, if it can be answered. */
bool lookups_take(Lookups *lookups, uint64_t *claim);

void lookups_drop(Lookups *lookups);
