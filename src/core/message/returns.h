/* SPDX-License-Identifier: Apache-2.0 */
/*
 * returns.h - how often a job of a shared group has come back from members without an acknowledgement
 *
 * This is kept beside the message: several groups share one, and a copy would lose its place in the journal's order.
 * It lasts as long as the message is in memory. session/groups/failure.c counts, and group/retry.h lets jobs wait.
 *
 * Threads: any. Only the worker that has the job sets its entry.
 */
#pragma once

#include "core/message/message.h"

/* A job that has come back so often is a *failing job*: its members may be dying of it. */
#define RETURNS_FAILING 3

typedef enum {
	RETURN_QUEUED,
	RETURN_LEADING, /* on its way to the queue, as the oldest of those that a member has left */
	RETURN_IN_BATCH, /* a failing job that the queue has given to a member again */
} ReturnState;

typedef struct {
	uint16_t    n;
	uint16_t    batch_size; /* of a failing job: how many may be retried together */
	ReturnState state;
	int64_t     due_ms;  /* of a failing job: the end of its wait; 0: that has not begun */
	uint32_t    since_s; /* when its first member got it, as vmq_now_ms(); 0: not known */
} Returns;

/* `group` is its number in the router. All is zero for a job that has not come back. */
Returns returns_get(const VmqMsg *msg, uint32_t group);
void    returns_set(VmqMsg *msg, uint32_t group, Returns returns);

static inline bool
returns_is_failing(const VmqMsg *msg, uint32_t group)
{
	return G_UNLIKELY(msg->marks & MSG_RETURNED) &&
	       returns_get(msg, group).n >= RETURNS_FAILING;
}

/* ---- for "withdraw", which has to know whether a job that it looks for may have evaded it ---- */

/* The job returns to its group. This counts only if its topic matches a filter that this worker watches. */
void returns_count(const VmqMsg *msg);

/* Whether the message matches such a filter, or none is known yet. */
bool returns_may_be_wanted(const VmqMsg *msg);

/* Adds a filter on this worker. If a return here has not counted since the last call, one counts now. */
void returns_watch(const char *filter);
void returns_unwatch_all(void);

uint64_t returns_get_count(void); /* of all workers */
