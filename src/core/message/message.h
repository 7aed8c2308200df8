/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h - VmqMsg, the message as the broker keeps it
 *
 * A message is one block of memory. After the header come topic, properties and payload with their
 * lengths, encoded as in a PUBLISH packet of MQTT 5. So a packet is made by copying the topic, then
 * the packet identifier if there is one, then the rest.
 *
 * Threads: after publishing nothing but the atomic fields changes, so any thread
 *          with a reference may read the message.
 */
#pragma once

#include "base/buf.h"
#include "core/common/client.h"

#include <vibemq/message.h>

#include <string.h>

typedef enum {
	MSG_RETURNED = 1,       /* returns.h may know it. */
	MSG_DIRECT = 2,         /* A plugin has sent it to one sink, which needs no subscription. */
	MSG_NEEDS_NO_RIGHT = 4, /* It comes from vmq_client_send(). */
	MSG_RESTORING = 8, /* A restore has up to two references: in its cache, and in a batch. */
} MsgMark;

struct VmqMsg {
	gint     refs;
	uint8_t      qos         : 2;
	uint8_t      length_size : 3; /* of the varint before the properties */
	_Atomic bool is_interned;     /* it may be in the table of intern.h */
	bool     retain      : 1;
	bool     is_change   : 1; /* it has replaced a retained message */
	bool     has_connection : 1; /* see vmq_msg_get_connection() */
	uint16_t repeat         : 2; /* VmqRepeat */
	uint16_t sender         : 11; /* see vmq_msg_get_sender() */
	uint16_t topic_size;
	uint16_t origin_size; /* with its NUL; 0: this node */
	uint32_t properties_size, payload_size;
	uint32_t source_size : 19;    /* of what is known of the publisher, with NULs; 0: nothing */
	uint32_t source_had_data : 1; /* VmqClient.data */
	uint32_t has_group       : 1; /* see msg_group() */
	uint32_t is_will         : 1;
	uint32_t is_timed        : 1; /* see msg_made_ns() */
	uint32_t is_stamped_job  : 1; /* see msg_job_stamp() */
	_Atomic uint8_t marks;            /* MsgMark */
	int64_t  expires_ms;  /* monotonic; 0: never */
	VmqStamp stamp;

	/* The number of the message in the store of retained messages; 0: it is not stored. */
	_Atomic uint64_t retained_as;

	/* The name in the journal; 0: it has not been written there. */
	_Atomic uint64_t name;
	_Atomic uint32_t round; /* of the journal, in which it was written last */

	uint32_t last_group; /* Matches.last_group; only sinks that got it from the router read it */

	VmqAddr publisher;

	/*
	 * The topic size (16 bits, big endian), the topic, the size of the properties (a varint),
	 * the properties and the payload. Then, with a NUL after each: the client identifier,
	 * listener and user name of the publisher, if the message is retained, the origin, and
	 * the group, after a byte with the number of refusals. Last comes the time, if `is_timed`.
	 * A will always has the time, behind the name of its connection if it has one.
	 */
	uint8_t body[];
};

#define MSG_TOPIC_AT 2 /* the offset of the topic in `body` */

/*
 * Topics below $SYS have the statistics of one node. Clients may not publish there, and the
 * messages are not sent to other nodes.
 */
static inline bool
topic_is_sys(VmqBytes topic)
{
	return topic.size >= 4 && memcmp(topic.data, "$SYS", 4) == 0 &&
	       (topic.size == 4 || topic.data[4] == '/');
}

/* Clients may not publish below $receipts either, whether the plugin runs on this node or not. */
static inline bool
topic_is_receipt(VmqBytes topic)
{
	return topic.size >= 9 && memcmp(topic.data, "$receipts", 9) == 0 &&
	       (topic.size == 9 || topic.data[9] == '/');
}

/*
 * Returns the stamp by which the queues of a group are merged, or 0 if the message has none. The stamp of a
 * retained message orders only its topic, and a will has that of its CONNECT. So groups get a copy with a new one.
 */
static inline VmqStamp
msg_job_stamp(const VmqMsg *msg)
{
	/* Only a damaged record can have a stamp that leaves no room for delivery_rank(). */
	return (!msg->retain || msg->is_stamped_job) && msg->stamp >> 62 == 0 ? msg->stamp : 0;
}

static inline VmqBytes
msg_topic(const VmqMsg *msg)
{
	return (VmqBytes){msg->body + MSG_TOPIC_AT, msg->topic_size};
}

static inline VmqBytes
msg_properties(const VmqMsg *msg)
{
	return (VmqBytes){msg->body + MSG_TOPIC_AT + msg->topic_size + msg->length_size,
	                  msg->properties_size};
}

static inline VmqBytes
msg_payload(const VmqMsg *msg)
{
	VmqBytes properties = msg_properties(msg);

	return (VmqBytes){properties.data + properties.size, msg->payload_size};
}

/* The topic with its length. */
static inline VmqBytes
msg_topic_field(const VmqMsg *msg)
{
	return (VmqBytes){msg->body, MSG_TOPIC_AT + msg->topic_size};
}

/* The part of an MQTT 5 PUBLISH packet after the packet identifier. */
static inline VmqBytes
msg_rest(const VmqMsg *msg)
{
	return (VmqBytes){msg->body + MSG_TOPIC_AT + msg->topic_size,
	                  msg->length_size + msg->properties_size + msg->payload_size};
}

/* The node to which the message was published; NULL: this one. */
static inline const char *
msg_origin(const VmqMsg *msg)
{
	VmqBytes payload = msg_payload(msg);

	if (msg->origin_size == 0)
		return NULL;
	return (const char *) payload.data + payload.size + msg->source_size;
}

/*
 * Whether msg_origin() is certain. A node's records do not name that node, and they move with sessions.
 * So a message that was read from a record without an origin may be from any node.
 */
static inline bool
msg_knows_origin(const VmqMsg *msg)
{
	return msg->origin_size > 0 || msg->repeat == VMQ_REPEAT_NO;
}

/* The subscribers that get the message, see VmqDraft.group; NULL: all. */
static inline const char *
msg_group(const VmqMsg *msg)
{
	VmqBytes payload = msg_payload(msg);

	if (!msg->has_group)
		return NULL;
	return (const char *) payload.data + payload.size + msg->source_size + msg->origin_size + 1;
}

/* When the message was made; only for wills, and those with `is_timed`. */
int64_t msg_made_ns(const VmqMsg *msg);

/* The size of the message in memory, for limits. */
static inline size_t
msg_bytes(const VmqMsg *msg)
{
	return sizeof(VmqMsg) + msg_topic_field(msg).size + msg_rest(msg).size + msg->source_size +
	       msg->origin_size;
}

static inline bool
msg_is_expired(const VmqMsg *msg, int64_t now_ms)
{
	return msg->expires_ms != 0 && msg->expires_ms <= now_ms;
}

/* Sets `client` to the publisher of a retained message. Returns false if it is unknown. */
bool msg_source(const VmqMsg *msg, VmqClient *client);

/* For a message that expires: the seconds left at `now_ms`, rounded up. It may be UINT32_MAX. */
uint32_t msg_interval_s(const VmqMsg *msg, int64_t now_ms);

/* The same, but at most VMQ_NO_EXPIRY - 1; VMQ_NO_EXPIRY when it never expires. */
uint32_t msg_expiry_s(const VmqMsg *msg, int64_t now_ms);

/* Gives the draft a Message Expiry Interval, which may be UINT32_MAX. */
static inline void
draft_set_expiry(VmqDraft *draft, uint32_t interval_s)
{
	draft->expiry_s = MIN(interval_s, VMQ_NO_EXPIRY - 1);
	draft->has_longest_expiry = interval_s == UINT32_MAX;
}

static inline bool
draft_has_longest_expiry(const VmqDraft *draft)
{
	return draft->expiry_s == VMQ_NO_EXPIRY - 1 && draft->has_longest_expiry != 0;
}

/* Makes a message from a draft, and copies everything that the draft points to. */
VmqMsg *msg_freeze(const VmqDraft *draft, int64_t now_ms);

/*
 * Takes a block, which may be empty, whose content is a large payload. If a message of this thread
 * has that payload at the same offset, it uses the block instead of a copy, and overwrites the other bytes.
 * In any case the payload stays valid until msg_end_offer().
 */
void msg_offer_block(Buf block);
void msg_end_offer(void);

/* Room behind the payload in such a block, which is enough for the names of most publishers. */
#define MSG_TAILROOM 256

/* For intern.c: `forget`, which is the same for all, is called when the last reference has gone. */
typedef void (*MsgForget)(const VmqMsg *msg);

void msg_set_interned(VmqMsg *msg, MsgForget forget);
void msg_set_returned(VmqMsg *msg, MsgForget forget); /* the same for returns.c */

/* From this payload on, it pays to share a message among as few as two queues, and to avoid a copy. */
#define MSG_LARGE_BYTES (64 * 1024)
