/* SPDX-License-Identifier: Apache-2.0 */
/* stall.c - tells the workers whether the journal can be written */
#include "journal/stall.h"

#include "journal/waits.h"
#include "run/commit.h"
#include "run/worker.h"

#include <stdatomic.h>

_Thread_local Stall stall_here_;

static _Atomic Stall    current;
static _Atomic uint64_t promised[WORKER_MAX];
static _Atomic uint64_t unsafe_before; /* commit_unsafe_bytes() when the stall began */

static _Thread_local uint64_t promised_here;

static void
on_changed(void *unused)
{
	(void) unused;
	stall_here_ = current;
	journal_wake_waits();
}

void
stall_set(Stall stall)
{
	if (current == stall)
		return;
	if (current == STALL_NONE)
		unsafe_before = commit_unsafe_bytes();
	current = stall;
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, on_changed, NULL, NULL);
}

Stall
stall_get(void)
{
	return atomic_load_explicit(&current, memory_order_relaxed);
}

uint64_t
journal_stalled_bytes(void)
{
	uint64_t unsafe = journal_is_stalled() ? commit_unsafe_bytes() : 0;
	uint64_t before = unsafe_before;

	return unsafe - MIN(unsafe, before);
}

void
journal_note_promise(uint64_t unit)
{
	promised_here = MAX(promised_here, unit);
}

void
stall_stop_worker(void)
{
	promised[vmq_worker_here()] = promised_here;
}

uint64_t
stall_get_promised(unsigned worker)
{
	return promised[worker];
}

void
stall_reset(void)
{
	current = stall_here_ = STALL_NONE;
}
