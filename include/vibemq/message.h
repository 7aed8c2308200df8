/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h - messages, before and after they are published
 *
 * A VmqDraft is a message that is about to be published. It is a struct on the stack of its owner,
 * and points to memory that it does not own. Publishing it makes a VmqMsg, whose content never
 * changes: one block of memory with a reference count.
 *
 * Threads: a draft belongs to one thread. Any thread that has a reference may use a VmqMsg.
 * Fails:   never.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef struct VmqMsg    VmqMsg;
typedef struct VmqClient VmqClient;

/* The expiry_s of a message without a Message Expiry Interval [MQTT-3.3.2-5]. */
#define VMQ_NO_EXPIRY UINT32_MAX

/*
 * The time at which a message was published, for choosing between retained messages from different
 * nodes: the higher stamp wins; if both are equal, the greater name of the origin. It is a reading
 * of a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014): the upper 48 bits
 * are milliseconds since 1970, the lower 16 a counter.
 */
typedef uint64_t VmqStamp;

/*
 * Nodes send each other their retained messages again, for example after a link was down.
 * Subscribers normally have such a message already, or will get it from the node that it was
 * published to.
 */
typedef enum {
	VMQ_REPEAT_NO,      /* a new message: deliver it */
	VMQ_REPEAT_STORE,   /* sent again: store it, but do not deliver it */
	VMQ_REPEAT_DELIVER, /* sent again, and subscribers may lack it: deliver what is new to us */
} VmqRepeat;

/* Start with VMQ_DRAFT_INIT, and set at least `topic`. */
typedef struct {
	VmqBytes topic;
	VmqBytes payload;

	/*
	 * The properties that subscribers get: Payload Format Indicator, Content Type, Response
	 * Topic, Correlation Data and User Property. They are encoded as in a PUBLISH of MQTT 5.0,
	 * without the Property Length in front.
	 */
	VmqBytes properties;

	uint32_t  expiry_s; /* Message Expiry Interval in seconds, or VMQ_NO_EXPIRY */
	uint8_t   qos;
	bool      retain;
	uint8_t   n_refusals; /* with `group` only: how many nodes had no member of it */
	VmqRepeat repeat;     /* with `retain` only */

	/*
	 * The will of a client. If it should be retained, but a later message is, it is not delivered
	 * either: usually the client is connected to another node, and has said so.
	 */
	bool is_will;

	/*
	 * The hook on_rewrite can set this. The broker then also publishes a retained copy of the
	 * message, whose topic has the prefix of vmq_set_copy_prefix() in front.
	 */
	bool has_copy;

	/*
	 * Only with an `expiry_s` of VMQ_NO_EXPIRY - 1. Not 0: the interval is one second longer, which
	 * `expiry_s` cannot say. Earlier headers had padding here, so it may have any value.
	 */
	uint8_t has_longest_expiry;

	/*
	 * The node that the message was published to; NULL: this one. A message from another node
	 * is delivered to clients of this node only, so that messages do not go round in circles.
	 */
	const char *origin;
	VmqStamp    stamp; /* 0: now, and later than that of the stored message */

	/*
	 * Which subscribers get the message. NULL: all. An empty string: all that are in no shared
	 * group. "$share/group/filter": one member of this group; the message is not retained then.
	 */
	const char *group;

	/*
	 * For No Local [MQTT-3.8.3-3]; vmq_addr_is_none(): not a client. Its `worker` is in any case
	 * the one that published the message, on the node `origin`.
	 */
	VmqAddr          publisher;
	const VmqClient *client;    /* NULL: not published by a client */
} VmqDraft;

/* A plugin gives a message up after this many refusals. */
#define VMQ_MAX_REFUSALS 31

#define VMQ_DRAFT_INIT { .expiry_s = VMQ_NO_EXPIRY }

/* Makes a message without publishing it. */
VMQ_EXPORT VmqMsg *vmq_msg_new(const VmqDraft *draft);

VMQ_EXPORT VmqMsg *vmq_msg_ref(VmqMsg *msg);
VMQ_EXPORT void    vmq_msg_unref(VmqMsg *msg); /* accepts NULL */

VMQ_EXPORT VmqBytes    vmq_msg_get_topic(const VmqMsg *msg);
VMQ_EXPORT VmqBytes    vmq_msg_get_payload(const VmqMsg *msg);
VMQ_EXPORT VmqBytes    vmq_msg_get_properties(const VmqMsg *msg);
VMQ_EXPORT uint8_t     vmq_msg_get_qos(const VmqMsg *msg);
VMQ_EXPORT bool        vmq_msg_get_retain(const VmqMsg *msg);
VMQ_EXPORT bool        vmq_msg_is_will(const VmqMsg *msg);
VMQ_EXPORT const char *vmq_msg_get_origin(const VmqMsg *msg); /* NULL: this node */
VMQ_EXPORT VmqStamp    vmq_msg_get_stamp(const VmqMsg *msg);
VMQ_EXPORT const char *vmq_msg_get_group(const VmqMsg *msg); /* see VmqDraft */
VMQ_EXPORT uint8_t     vmq_msg_get_refusals(const VmqMsg *msg);
VMQ_EXPORT VmqAddr     vmq_msg_get_publisher(const VmqMsg *msg); /* as in VmqDraft */

/* The seconds until the message expires; 0: it has expired; VMQ_NO_EXPIRY: it never does. */
VMQ_EXPORT uint32_t vmq_msg_get_expiry_s(const VmqMsg *msg);

/*
 * Whether limits.check_retain_source keeps this retained message from new subscribers, which is then
 * counted. A plugin that passes stored messages on asks this for each. Threads: any worker.
 */
VMQ_EXPORT bool vmq_msg_is_withheld(const VmqMsg *msg);

/* The identifier of the client that published this retained message; NULL: it is not known. */
VMQ_EXPORT const char *vmq_msg_get_client_id(const VmqMsg *msg);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(VmqMsg, vmq_msg_unref)

G_END_DECLS
