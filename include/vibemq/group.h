/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group.h - shared groups that have members on several nodes
 *
 * A shared group is all subscriptions to the same "$share/group/filter". One member gets each
 * message. A plugin that connects nodes tells the broker how many members a group has on another
 * node. The broker then chooses that node like a member, and gives the message to the sink that
 * relays there, with the number of the group in VmqGrant.group. The other node chooses among its
 * own members.
 *
 * Threads: any worker, unless a function says otherwise.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/message.h>
#include <vibemq/types.h>

G_BEGIN_DECLS

/* The members of a shared group on one node. */
typedef struct {
	uint32_t n_connected;
	uint32_t n_away; /* their clients are not connected, but messages wait for them */
} VmqMembers;

/* Those on this node. */
VMQ_EXPORT VmqMembers vmq_group_count(VmqHost *host, const char *group);

/*
 * Those on the node to which `sink` relays. If there are none, the sink leaves the group.
 *
 * Threads: the worker of the sink.
 */
VMQ_EXPORT void vmq_group_set_members(VmqAddr sink, const char *group, VmqMembers members);

/* What members can take now. Messages for which there is no room wait in the group's queue. */
typedef struct {
	uint32_t n_idle; /* messages, for members that keep up; these are chosen first */
	uint32_t n_free; /* messages in all */
	uint32_t bytes;  /* the last message may exceed them */
} VmqGroupRoom;

/*
 * As vmq_group_set_members(), but the sink gets messages with QoS 1 and 2 only within the room that it
 * sets afterwards, and lowers in deliver(). `node` is the name by which that node knows itself.
 *
 * Threads: the worker of the sink.
 */
VMQ_EXPORT void vmq_group_set_node(VmqAddr sink, const char *group, VmqMembers members,
                                   const char *node);
VMQ_EXPORT void vmq_group_set_room(VmqAddr sink, const char *group, VmqGroupRoom room);

typedef struct {
	uint32_t n_idle, n_free; /* the room of the members */
	uint32_t n_waiting;      /* messages in the queue */
	uint32_t n_taken;        /* messages that members have got; it wraps around */
} VmqGroupLoad;

/* Of this node. The hook on_group_changed is then called once when there may be more room. */
VMQ_EXPORT VmqGroupLoad vmq_group_get_load(VmqHost *host, const char *group);

/*
 * A hash of the publisher's client identifier, if a group has the strategy by_publisher; else 0. A draft
 * without a client and a publisher can bring it along in publisher.slot.
 */
#define VMQ_MAX_SENDER 2047
VMQ_EXPORT uint16_t vmq_msg_get_sender(const VmqMsg *msg);

/*
 * This node gives its sessions away, so no group gets a new queue. Empty queues of the calling worker
 * end. Unless queues `can_move`, the others end too, and members get their messages. Those of
 * limits.durable_groups stay, and so do those of groups without members.
 */
VMQ_EXPORT void vmq_keepers_close(bool can_move);

/*
 * The name of the group that chose a sink: "$share/group/filter". The caller frees it. NULL: the
 * group has no members any more.
 */
VMQ_EXPORT char *vmq_group_name(VmqHost *host, uint32_t number);

/*
 * Gives a message to one member of a group, on any node. A plugin calls this when the member that
 * was chosen first cannot get the message. Returns false if the group has no members.
 */
VMQ_EXPORT bool vmq_group_deliver(VmqHost *host, const char *group, VmqMsg *msg);

/*
 * Gives a message to one member of each group that has members on other nodes and was not known yet
 * when the message was published. Groups that have ended since are remembered for this only while
 * vmq_sink_want_all() is on.
 */
VMQ_EXPORT void vmq_group_deliver_new(VmqHost *host, VmqMsg *msg);

/* The same for those of these groups for which `wants` returns true. */
typedef bool (*VmqGroupFunc)(const char *group, void *data);

VMQ_EXPORT void vmq_group_deliver_new_if(VmqHost *host, VmqMsg *msg, VmqGroupFunc wants, void *data);

G_END_DECLS
