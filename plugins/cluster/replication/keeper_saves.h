/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper_saves.h - saves the node's state for the keeper, and retries until that succeeds
 *
 * Saves are numbered from 1, and run in that order on a thread of their own.
 *
 * Owner: the keeper. Threads: control, unless a function says otherwise.
 */
#pragma once

#include <vibemq/loop.h>
#include <vibemq/metrics.h>
#include <vibemq/replicas.h>

typedef struct Saves Saves;

/* A job on another thread that must end before a save begins. Ignored if `serial` is NULL. */
typedef struct {
	VmqSerial *serial;
	uint64_t   job;
} SaveBarrier;

/* If `store` is NULL, each save succeeds without writing. `failures` counts the failed saves. */
Saves *saves_new(const VmqReplicasOps *ops, void *store, VmqCounter failures);

/* Waits for the started saves, and frees `saves`. Pending callbacks are not called. */
void saves_free(Saves *saves);

/* Starts to save `state` (may be NULL) and this node's journal ID. Returns the save's number. */
uint64_t saves_start(Saves *saves, GBytes *state, uint64_t own, const SaveBarrier *after,
                     unsigned n_after);

/* Calls func() when the save that was just started, or a later one, has succeeded. */
void saves_notify(Saves *saves, VmqInvokeFunc func, void *data);

/* Blocks until all saves so far have been tried. */
void saves_wait_for_all(const Saves *saves);

/* Blocks until the save `number` has succeeded or failed. Any thread may call it. */
void saves_wait(const Saves *saves, uint64_t number);

/* Returns whether the save `number`, or a later one, has succeeded. Any thread may call it. */
bool saves_is_safe(const Saves *saves, uint64_t number);
