/* SPDX-License-Identifier: Apache-2.0 */
/* job.h - a message for a shared group, as far as the choice of a member depends on it */
#pragma once

#include <vibemq/types.h>

/* Which member gets a message. */
typedef enum {
	GROUP_PREFER_LOCAL, /* one on the publisher's node, while one there keeps up */
	GROUP_ROUND_ROBIN,  /* the members on all nodes take turns */
	GROUP_BY_PUBLISHER, /* the same one for all messages of a publisher */
	GROUP_BY_TOPIC,
	N_GROUP_STRATEGIES,
} GroupStrategy;

static inline bool
group_strategy_is_keyed(GroupStrategy strategy)
{
	return strategy == GROUP_BY_PUBLISHER || strategy == GROUP_BY_TOPIC;
}

typedef enum { KEY_OWNER_NONE, KEY_OWNER_MEMBER, KEY_OWNER_NODE, N_KEY_OWNER_KINDS } KeyOwnerKind;

/* Who gets the jobs of a publisher or topic in a keyed group: a member here, or another node. */
typedef struct {
	KeyOwnerKind kind;
	VmqAddr      addr;
} KeyOwner;

typedef enum {
	JOB_NEW,
	JOB_RETURNED, /* a member had it, so it is older than those in the group's queue */
	JOB_QUEUED,   /* it is in that queue */
	JOB_RELEASED, /* it has QoS 0, and that queue cannot keep it waiting */
} JobKind;

typedef struct MembershipEntry MembershipEntry;

typedef struct {
	JobKind     kind;
	uint8_t     qos;
	bool        is_refused; /* by a member that may not read it, or by a node without members */
	bool        is_forwarded; /* another node has sent it here */
	bool        is_failing;   /* only the queue may give it out: see core/message/returns.h */
	uint16_t    sender;       /* vmq_msg_get_sender() */
	uint32_t    bytes;
	VmqBytes    topic;
	const char *node; /* the name of this one; NULL: there is no cluster */
	GroupStrategy (*get_strategy)(const char *group); /* NULL: GROUP_PREFER_LOCAL */

	const MembershipEntry **takers;   /* the members that may read it */
	unsigned                n_takers; /* 0: all */

	/* Unless the second is 0, only members with a Maximum Packet Size from the first to below the second count. */
	uint32_t least_limit, below_limit;

	uint32_t owners_version; /* with JOB_QUEUED in a keyed group: see GroupCensus */
} Job;

/* Where a job is going. The router counts it until dispatch_note_arrival(), except on WAY_UNCOUNTED. */
typedef enum {
	WAY_UNCOUNTED, /* to a member, whether that has room or not */
	WAY_AT_ONCE,   /* the same for QoS 0 in a keyed group, where later jobs must not pass it */
	WAY_DIRECT,    /* to a member with room, as nothing waits */
	WAY_TO_QUEUE,
	WAY_TO_FRONT, /* of the queue */
	WAY_FROM_QUEUE,
	WAY_RELEASED, /* the same, whether the member has room or not */
	WAY_NONE,
} Way;
