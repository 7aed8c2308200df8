/* SPDX-License-Identifier: Apache-2.0 */
/*
 * delivery.h - one message for one client, with the terms on which the client gets it
 *
 * Owner:   the queue or window in which it is.   Memory: holds a reference to `msg`.
 */
#pragma once

#include "core/memory/memory.h"
#include "core/message/message.h"

#include <vibemq/sink.h>

typedef struct {
	VmqMsg  *msg;
	union {
		uint32_t id;  /* the Subscription Identifier if n_ids is 1 */
		uint32_t lag; /* in a sorted queue: see delivery_rank() */
	};
	uint16_t n_ids; /* the number of Subscription Identifiers */
	uint8_t  qos;
	bool     retain     : 1; /* the RETAIN flag of the PUBLISH */
	bool     is_written : 1; /* the journal has it; see records.h */
	bool is_undecided   : 1; /* restored during a move: see decide_again() in session/moves/move.c */
	bool is_passed      : 1; /* a repetition gets its room in the queue: see successors.c */
	bool is_ahead       : 1; /* of the segments of its queue: see queue.h */
	bool     is_placed      : 1; /* its message may have an earlier name than those before it */
	bool     is_pinned : 1; /* in the tail, but before later segments: see queue_pin_tail() */
	bool is_shared : 1; /* the client gets it as a member of a shared group; n_ids is 0 or 1 */
	union {
		uint32_t *ids;          /* if n_ids is above 1; the delivery owns them */
		struct {                /* otherwise */
			uint32_t group; /* its number, if is_shared */
			uint32_t
				queued_s; /* when it was first queued, as vmq_now_ms(); 0: not yet */
		};
	};
} Delivery;

static inline Delivery
delivery_new(VmqMsg *msg, const VmqGrant *grant, uint8_t qos, bool retain)
{
	Delivery delivery = {
		.msg = vmq_msg_ref(msg), .n_ids = grant->n_ids, .qos = qos, .retain = retain};

	if (grant->n_ids == 1)
		delivery.id = grant->ids[0];
	if (grant->group != 0) {
		delivery.is_shared = true;
		delivery.group = grant->group;
		delivery.queued_s = 0;
	} else if (grant->n_ids > 1) {
		delivery.ids = g_memdup2(grant->ids, grant->n_ids * sizeof(uint32_t));
		memory_allocated(grant->n_ids * sizeof(uint32_t));
	}
	return delivery;
}

/* This `lag` marks a job that waits at the end of a sorted queue. No Subscription Identifier is so high. */
#define DELIVERY_UNPLACED UINT32_MAX

/* This is added to the rank of such a job. No stamp is so high. */
#define RANK_UNPLACED (UINT64_C(1) << 63)

/* Returns the value by which a job is sorted (sorted.h). */
static inline VmqStamp
delivery_rank(const Delivery *job)
{
	return job->msg->stamp + (job->lag != DELIVERY_UNPLACED ? job->lag : RANK_UNPLACED);
}

static inline const uint32_t *
delivery_ids(const Delivery *delivery)
{
	return delivery->n_ids > 1 ? delivery->ids : &delivery->id;
}

/* Its identifiers and its shared group. The grant points into the delivery. */
static inline VmqGrant
delivery_grant(const Delivery *delivery)
{
	return (VmqGrant){.n_ids = delivery->n_ids,
	                  .ids = delivery_ids(delivery),
	                  .group = delivery->is_shared ? delivery->group : 0};
}

/* For the same client, but without the marks of its queue and the journal. */
static inline Delivery
delivery_copy(const Delivery *delivery)
{
	VmqGrant grant = delivery_grant(delivery);

	return delivery_new(delivery->msg, &grant, delivery->qos, delivery->retain);
}

/* For limits in bytes. Many identifiers may be larger than the message. */
static inline size_t
delivery_bytes(const Delivery *delivery)
{
	size_t ids_size = delivery->n_ids > 1 ? delivery->n_ids * sizeof(uint32_t) : 0;

	return msg_bytes(delivery->msg) + ids_size;
}

static inline void
delivery_clear(Delivery *delivery)
{
	vmq_msg_unref(delivery->msg);
	if (delivery->n_ids > 1)
		g_free(delivery->ids);
	*delivery = (Delivery){0};
}
