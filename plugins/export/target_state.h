/* SPDX-License-Identifier: Apache-2.0 */
/*
 * target_state.h - what the plans (plan.h) of one export know about its target
 *
 * They number their batches together, so a success in one thread can show that a message in another
 * is bad. It does so only if its batch began after the failure, and its message is later in the queue:
 * the target may have broken meanwhile, or may refuse everything from some message on. The plans also
 * share the limit `max_refusals`, and a pause that the target has requested.
 *
 * Threads: any; `thread` is the index of the caller's. Take a reference with g_atomic_rc_box_acquire().
 */
#pragma once

#include "common/item.h"

typedef struct TargetState TargetState;

/* Creates the state. With `is_halted`, it starts as if `max_refusals` had been exceeded. */
TargetState *target_state_new(unsigned n_threads, unsigned max_refusals, bool is_halted);
void         target_state_unref(TargetState *state);

/* Return the number of a new batch, of the latest batch, and of the latest that was accepted. */
uint64_t target_state_begin_batch(TargetState *state);
uint64_t target_state_get_begun(const TargetState *state);
uint64_t target_state_get_taken(const TargetState *state);

/* Records that the target has accepted the item, as the last one of this batch. */
void target_state_add_success(TargetState *state, unsigned thread, uint64_t batch,
                              const Item *item);

/* Returns whether a success shows that the target works, although the item has failed after this batch began. */
bool target_state_blames(TargetState *state, unsigned thread, uint64_t failed_at, const Item *item);

/*
 * Records a definite refusal, and returns whether the item becomes a dead letter. `added_at` is the
 * result of target_state_get_begun() when the item came into its plan.
 */
bool target_state_add_refusal(TargetState *state, unsigned thread, uint64_t added_at,
                              const Item *item);

/* Returns whether the thread has refusals that no success has followed. */
bool target_state_has_refusals(TargetState *state, unsigned thread);

/* Record and return the end of the pause that the target has requested with Retry-After. */
void    target_state_add_pause(TargetState *state, int64_t resume_ms);
int64_t target_state_get_resume_ms(const TargetState *state);
