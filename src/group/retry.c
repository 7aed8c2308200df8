/* SPDX-License-Identifier: Apache-2.0 */
/* retry.c - which jobs in a group's queue are postponed, because members may have died of them */
#include "group/retry.h"

#include "base/container.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "route/dispatch.h"
#include "run/worker.h"

#define FIRST_WAIT_MS   1000
#define LONGEST_WAIT_MS 900000

/* A member may never answer, so a batch also ends after this time plus the wait of its newest job. */
#define BATCH_MS 10000

struct Retries {
	uint32_t    group;
	const char *filter;
	GHashTable *postponed, *keys; /* sets of the addresses of messages, and of get_key() */
	uint64_t    bytes;            /* of `postponed` */
	bool        awaits_member;    /* to begin a wait */
	int64_t     review_ms;        /* the earliest end of a wait; INT64_MAX: none */
	Timer       review;

	GPtrArray *batch;      /* of VmqMsg: the failing jobs that members have now */
	unsigned   batch_size; /* the most that `batch` may hold */
	int64_t    batch_end_ms;
};

static void
on_review(Timer *timer)
{
	dispatch_wake_queue(core.router, container_of(timer, Retries, review)->group);
}

Retries *
retries_new(uint32_t group, const char *filter)
{
	Retries self = {group,
	                filter,
	                g_hash_table_new(NULL, NULL),
	                g_hash_table_new(NULL, NULL),
	                .review_ms = INT64_MAX,
	                .review.func = on_review,
	                .batch = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref)};

	return g_memdup2(&self, sizeof(self));
}

void
retries_free(Retries *self)
{
	worker_stop_timer(worker_here(), &self->review);
	g_hash_table_unref(self->postponed);
	g_hash_table_unref(self->keys);
	g_ptr_array_unref(self->batch);
	g_free(self);
}

/* Each wait is a third longer. So a repaired member gets the job after a third of the time for which it has failed. */
static int64_t
get_wait_ms(Returns returns)
{
	int64_t wait_ms = FIRST_WAIT_MS;

	for (unsigned n = RETURNS_FAILING; n < returns.n && wait_ms < LONGEST_WAIT_MS; n++)
		wait_ms += wait_ms / 3;
	return MIN(wait_ms, LONGEST_WAIT_MS);
}

/* Returns whether that time is still to come. */
static bool
wait_until(Retries *self, int64_t at_ms)
{
	if (at_ms <= vmq_now_ms())
		return false;
	self->review_ms = MIN(self->review_ms, at_ms);
	worker_set_timer(worker_here(), &self->review, self->review_ms);
	return true;
}

/* The wait begins when a member is there. Otherwise a member that is slow to restart would always get this job first. */
static bool
has_to_wait(Retries *self, VmqMsg *msg)
{
	Returns returns = returns_get(msg, self->group);

	if (returns.n < RETURNS_FAILING)
		return false;
	if (returns.due_ms == 0) {
		if (!dispatch_take_census(core.router, self->group).has_connected) {
			self->awaits_member = true;
			return true;
		}
		returns.due_ms = vmq_now_ms() + get_wait_ms(returns);
		returns_set(msg, self->group, returns);
	}
	return wait_until(self, returns.due_ms) ||
	       (self->batch->len > 0 &&
	        self->batch->len >= MIN(self->batch_size, returns.batch_size) &&
	        wait_until(self, self->batch_end_ms));
}

/* NULL: the group is not keyed. */
static gpointer
get_key(const Retries *self, const VmqMsg *msg)
{
	GroupStrategy strategy = limits_get_group_strategy(core_limits(), self->filter);

	if (strategy == GROUP_BY_TOPIC)
		return GSIZE_TO_POINTER(hash_bytes(msg_topic(msg)) | 1);
	return strategy == GROUP_BY_PUBLISHER ? GUINT_TO_POINTER(msg->sender + 1u) : NULL;
}

bool
retries_hold_key(const Retries *self, const VmqMsg *msg)
{
	return g_hash_table_size(self->keys) > 0 &&
	       g_hash_table_contains(self->keys, get_key(self, msg));
}

bool
retries_postpone(Retries *self, VmqMsg *msg, bool is_newest)
{
	if (!has_to_wait(self, msg) && !(is_newest && retries_hold_key(self, msg)))
		return false;
	if (g_hash_table_add(self->postponed, msg))
		self->bytes += msg_bytes(msg);
	if (get_key(self, msg) != NULL)
		g_hash_table_add(self->keys, get_key(self, msg));
	return true;
}

void
retries_note_given(Retries *self, VmqMsg *msg)
{
	Returns returns = returns_get(msg, self->group);

	if (returns.n < RETURNS_FAILING)
		return;
	returns.state = RETURN_IN_BATCH;
	returns_set(msg, self->group, returns);
	if (self->batch->len == 0 || returns.batch_size < self->batch_size)
		self->batch_size = returns.batch_size;
	self->batch_end_ms = vmq_now_ms() + BATCH_MS + get_wait_ms(returns);
	g_ptr_array_add(self->batch, vmq_msg_ref(msg));
}

bool
retries_update(Retries *self)
{
	GPtrArray *batch = self->batch;
	bool       had_batch = batch->len > 0;

	while (batch->len > 0 &&
	       (self->batch_end_ms <= vmq_now_ms() ||
	        returns_get(batch->pdata[0], self->group).state != RETURN_IN_BATCH))
		g_ptr_array_remove_index_fast(batch, 0);
	return (had_batch && batch->len == 0) || self->review_ms <= vmq_now_ms() ||
	       (self->awaits_member &&
	        dispatch_take_census(core.router, self->group).has_connected);
}

void
retries_rewind(Retries *self)
{
	g_hash_table_remove_all(self->postponed);
	g_hash_table_remove_all(self->keys);
	self->bytes = 0;
	self->awaits_member = false;
	self->review_ms = INT64_MAX;
}

QueueSize
retries_count(const Retries *self)
{
	return self != NULL ? (QueueSize){g_hash_table_size(self->postponed), self->bytes}
	                    : (QueueSize){0};
}
