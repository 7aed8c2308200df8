/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.h - which jobs in a group's queue are *postponed*, because members may have died of them
 *
 * A failing job (core/message/returns.h) waits, longer after each return. Then it is retried in a small *batch* of failing jobs,
 * one batch at a time. The batches shrink until the bad job is retried alone, and the other jobs get done.
 * In a keyed group the later jobs of a postponed job's key are postponed, too.
 *
 * The jobs stay in the queue, where members skip them. So they are as safe as any other.
 *
 * Owner:   a MemberSelection, from its first failing job on.   Threads: its worker.
 */
#pragma once

#include "core/message/returns.h"
#include "queue/queue.h"

typedef struct Retries Retries;

Retries *retries_new(uint32_t group, const char *filter); /* `filter` has to outlast it */
void     retries_free(Retries *self);

/* Whether members are to skip the job. `is_newest`: it is behind all that were asked about. */
bool retries_postpone(Retries *self, VmqMsg *msg, bool is_newest);

/* Whether a job with the same key is postponed. */
bool retries_hold_key(const Retries *self, const VmqMsg *msg);

/* The job goes to a member on this node. */
void retries_note_given(Retries *self, VmqMsg *msg);

/* True: a postponed job may be able to go. retries_rewind() follows, and all jobs are asked about again. */
bool retries_update(Retries *self);
void retries_rewind(Retries *self);

QueueSize retries_count(const Retries *self); /* the postponed jobs; accepts NULL */
