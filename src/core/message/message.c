/* SPDX-License-Identifier: Apache-2.0 */
/* message.c - VmqMsg, the message as the broker keeps it */
#include "core/message/message.h"

#include "base/blocks.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "core/common/core.h"
#include "core/common/presence.h"
#include "core/memory/memory.h"
#include "core/message/deadline.h"
#include "mqtt/writer.h"

#include <stdatomic.h>
#include <vibemq/group.h>

/* VmqDraft has no room for it: plugins of earlier releases know its size. */
static _Thread_local ConnectionName connection;

void
vmq_presence_set_connection(VmqBytes name)
{
	connection = connection_name_read(name);
}

/* Returns where the name of a will's connection, or else the time, is stored. */
static const uint8_t *
find_last_field(const VmqMsg *msg)
{
	VmqBytes payload = msg_payload(msg);
	size_t   group_size = msg->has_group ? 1 + strlen(msg_group(msg)) + 1 : 0;

	return payload.data + payload.size + msg->source_size + msg->origin_size + group_size;
}

VmqBytes
vmq_msg_get_connection(const VmqMsg *msg)
{
	return msg->has_connection ? (VmqBytes){find_last_field(msg), sizeof(ConnectionName)}
	                           : (VmqBytes){0};
}

int64_t
msg_made_ns(const VmqMsg *msg)
{
	int64_t made_ns;

	memcpy(&made_ns, find_last_field(msg) + vmq_msg_get_connection(msg).size, sizeof(made_ns));
	return made_ns;
}

static const char *
listener_of(const VmqClient *client)
{
	return client->listener != NULL ? client->listener : "";
}

/*
 * The publisher is stored with a retained message, because limits.check_retain_source needs it. A plugin's
 * client also has to know its own clearings.
 */
static size_t
source_bytes(const VmqDraft *draft)
{
	const VmqClient *client = draft->client;

	if (!draft->retain || client == NULL ||
	    (draft->payload.size == 0 && !client_is_inside(client)))
		return 0;
	return strlen(client->id) + 1 + strlen(listener_of(client)) + 1 +
	       (client->username != NULL ? strlen(client->username) + 1 : 0);
}

static void
put_source(uint8_t *at, const VmqClient *client)
{
	char *end = stpcpy((char *) at, client->id) + 1;

	end = stpcpy(end, listener_of(client)) + 1;
	if (client->username != NULL)
		memcpy(end, client->username, strlen(client->username) + 1);
}

const char *
vmq_msg_get_client_id(const VmqMsg *msg)
{
	VmqClient client;

	return msg_source(msg, &client) ? client.id : NULL;
}

bool
msg_source(const VmqMsg *msg, VmqClient *client)
{
	VmqBytes    payload = msg_payload(msg);
	const char *id = (const char *) payload.data + payload.size, *end = id + msg->source_size;

	*client = (VmqClient){.address = "-", .has_lost_data = msg->source_had_data};
	if (id == end)
		return false;
	client->id = id;
	client->listener = id + strlen(id) + 1;
	client->username = client->listener + strlen(client->listener) + 1;
	if (client->username == end)
		client->username = NULL;
	if (*client->listener == '\0')
		client->listener = NULL;
	return true;
}

/* Normally this runs on a worker, whose own row of counters needs no atomic operation. */
static inline void
count(int messages, int64_t bytes)
{
	if (metrics_row != NULL) {
		metrics_add(core.counters.messages, messages);
		metrics_add(core.counters.message_bytes, bytes);
	} else {
		vmq_counter_add(core.counters.messages, messages);
		vmq_counter_add(core.counters.message_bytes, bytes);
	}
}

/*
 * Of so many messages of a worker, the delivery of one is timed: for all of them it would cost too much. With a
 * prime number it is not always the same publisher when several take turns.
 */
#define TIMED_ONE_IN 61

static bool
chooses_to_time(const VmqDraft *draft)
{
	static _Thread_local unsigned n_to_skip;

	/* A copy that this node makes for a group is younger than the message's arrival. */
	if ((draft->group != NULL && draft->origin == NULL) || n_to_skip-- > 0)
		return false;
	n_to_skip = TIMED_ONE_IN - 1;
	return true;
}

G_STATIC_ASSERT(offsetof(VmqMsg, body) == sizeof(VmqMsg));

/* See msg_offer_block(). */
static _Thread_local struct {
	Buf     block;
	VmqMsg *taker; /* has the block now, and a reference for the offer; NULL: none */
} offer;

void
msg_offer_block(Buf block)
{
	g_assert(offer.block.data == NULL && offer.taker == NULL);
	offer.block = block;
}

void
msg_end_offer(void)
{
	buf_free(&offer.block);
	vmq_msg_unref(g_steal_pointer(&offer.taker));
}

/* Sets offer.taker, if the block has this payload with so many bytes before and behind it. */
static bool
take_offer(size_t before, VmqBytes payload, size_t behind)
{
	Buf block = offer.block;

	if (block.start != before || payload.data != block.data + before ||
	    payload.size != buf_size(&block) || block.room - block.end < behind)
		return false;
	offer.taker = (void *) block.data;
	offer.block = (Buf){0};
	return true;
}

/* What follows the payload; see VmqMsg.body. Most messages have none of it. */
typedef struct {
	size_t source_size, origin_size, group_size;
	bool   has_connection, is_timed;
} Trailer;

static size_t
measure_trailer(const VmqDraft *draft, bool is_timed, Trailer *trailer)
{
	bool has_connection = draft->is_will && connection.stamp != 0;

	*trailer = (Trailer){.source_size = source_bytes(draft),
	                     .origin_size = draft->origin != NULL ? strlen(draft->origin) + 1 : 0,
	                     .group_size = draft->group != NULL ? 1 + strlen(draft->group) + 1 : 0,
	                     .has_connection = has_connection,
	                     .is_timed = is_timed && !has_connection};
	g_assert(trailer->origin_size <= UINT16_MAX);
	return trailer->source_size + trailer->origin_size + trailer->group_size +
	       (has_connection ? sizeof(connection) : 0) +
	       (is_timed || draft->is_will ? sizeof(int64_t) : 0);
}

static void
put_trailer(VmqMsg *msg, uint8_t *at, const VmqDraft *draft, const Trailer *trailer)
{
	msg->source_size = (uint32_t) trailer->source_size & INT32_MAX >> 12;
	msg->origin_size = (uint16_t) trailer->origin_size;
	msg->has_group = trailer->group_size > 0;
	msg->has_connection = trailer->has_connection;
	msg->is_timed = trailer->is_timed;
	if (trailer->source_size > 0) {
		msg->source_had_data = client_has_own_grants(draft->client);
		put_source(at, draft->client);
	}
	at = writer_put_bytes(at + trailer->source_size,
	                      (VmqBytes){(const uint8_t *) draft->origin, trailer->origin_size});
	if (trailer->is_timed || draft->is_will)
		memcpy(at + trailer->group_size +
		               (trailer->has_connection ? sizeof(connection) : 0),
		       &(int64_t){clock_monotonic_ns()}, sizeof(int64_t));
	if (trailer->group_size > 0) {
		msg->is_stamped_job = draft->retain && draft->stamp != 0 && *draft->group != '\0';
		*at = draft->n_refusals;
		memcpy(at + 1, draft->group, trailer->group_size - 1);
	}
	if (trailer->has_connection)
		memcpy(at + trailer->group_size, &connection, sizeof(connection));
}

VmqMsg *
msg_freeze(const VmqDraft *draft, int64_t now_ms)
{
	g_assert(draft->topic.size <= UINT16_MAX);

	Trailer trailer;
	bool    is_timed = chooses_to_time(draft);
	size_t  behind = is_timed || draft->retain || draft->is_will || draft->origin != NULL ||
                                        draft->group != NULL
	                         ? measure_trailer(draft, is_timed, &trailer)
	                         : 0;
	size_t  length_size = writer_varint_size((uint32_t) draft->properties.size);
	size_t  before = sizeof(VmqMsg) + MSG_TOPIC_AT + draft->topic.size + length_size +
	                draft->properties.size;
	size_t size = before + draft->payload.size + behind;
	bool   is_in_place = G_UNLIKELY(draft->payload.size >= MSG_LARGE_BYTES) &&
	                   take_offer(before, draft->payload, behind);
	VmqMsg *msg = is_in_place ? offer.taker : block_new(size);

	*msg = (VmqMsg){
		.refs = 1 + is_in_place,
		.qos = draft->qos & 3,
		.retain = draft->retain,
		.length_size = length_size & 7,
		.repeat = draft->repeat,
		.is_will = draft->is_will,
		.topic_size = (uint16_t) draft->topic.size,
		.properties_size = (uint32_t) draft->properties.size,
		.payload_size = (uint32_t) draft->payload.size,
		.stamp = draft->stamp,
		.publisher = draft->publisher,
	};
	if (draft->expiry_s != VMQ_NO_EXPIRY) {
		int64_t interval_s = (int64_t) draft->expiry_s + draft_has_longest_expiry(draft);
		int64_t deadline_ms = deadline_find_ms(draft->properties);

		msg->expires_ms = MIN(now_ms + interval_s * 1000, deadline_ms);
	}

	uint8_t *at = writer_put_be16(msg->body, msg->topic_size);

	at = writer_put_bytes(at, draft->topic);
	at = writer_put_varint(at, msg->properties_size);
	at = writer_put_bytes(at, draft->properties);
	at = is_in_place ? at + draft->payload.size : writer_put_bytes(at, draft->payload);
	if (behind > 0)
		put_trailer(msg, at, draft, &trailer);
	count(1, msg->payload_size);
	memory_allocated(size);
	return msg;
}

uint32_t
msg_interval_s(const VmqMsg *msg, int64_t now_ms)
{
	if (msg->expires_ms <= now_ms)
		return 0;
	return (uint32_t) MIN((msg->expires_ms - now_ms + 999) / 1000, (int64_t) UINT32_MAX);
}

uint32_t
msg_expiry_s(const VmqMsg *msg, int64_t now_ms)
{
	if (msg->expires_ms == 0)
		return VMQ_NO_EXPIRY;
	return MIN(msg_interval_s(msg, now_ms), VMQ_NO_EXPIRY - 1);
}

VmqMsg *
vmq_msg_new(const VmqDraft *draft)
{
	return msg_freeze(draft, clock_monotonic_ms());
}

VmqMsg *
vmq_msg_new_copy(const VmqDraft *draft, const VmqMsg *original)
{
	ConnectionName outer = connection;
	VmqDraft       copy = *draft;

	copy.is_will = original->is_will;
	if (copy.group != NULL && *copy.group != '\0' && copy.stamp == 0)
		copy.stamp = msg_job_stamp(original);
	vmq_presence_set_connection(vmq_msg_get_connection(original));

	VmqMsg *msg = vmq_msg_new(&copy);

	msg->sender = original->sender;
	connection = outer;
	return msg;
}

VmqMsg *
vmq_msg_ref(VmqMsg *msg)
{
	g_atomic_int_inc(&msg->refs);
	return msg;
}

static _Atomic MsgForget forget_interned, forget_returned;

void
msg_set_returned(VmqMsg *msg, MsgForget forget)
{
	forget_returned = forget;
	msg->marks |= MSG_RETURNED;
}

void
msg_set_interned(VmqMsg *msg, MsgForget forget)
{
	forget_interned = forget;
	msg->is_interned = true;
}

void
vmq_msg_unref(VmqMsg *msg)
{
	if (msg == NULL)
		return;
	/* The last reference needs no atomic decrement, unless another thread can find the message. */
	if ((g_atomic_int_get(&msg->refs) != 1 || msg->is_interned) &&
	    !g_atomic_int_dec_and_test(&msg->refs))
		return;
	if (G_UNLIKELY(msg->is_interned))
		atomic_load(&forget_interned)(msg);
	if (G_UNLIKELY(msg->marks & MSG_RETURNED))
		atomic_load(&forget_returned)(msg);
	count(-1, -(int64_t) msg->payload_size);
	/* The name of a group may be long, and must not stay with a small block. */
	block_free(msg, msg_bytes(msg) + (msg->has_group ? strlen(msg_group(msg)) : 0));
}

VmqBytes
vmq_msg_get_topic(const VmqMsg *msg)
{
	return msg_topic(msg);
}

VmqBytes
vmq_msg_get_payload(const VmqMsg *msg)
{
	return msg_payload(msg);
}

VmqBytes
vmq_msg_get_properties(const VmqMsg *msg)
{
	return msg_properties(msg);
}

uint8_t
vmq_msg_get_qos(const VmqMsg *msg)
{
	return msg->qos;
}

bool
vmq_msg_get_retain(const VmqMsg *msg)
{
	return msg->retain;
}

bool
vmq_msg_is_will(const VmqMsg *msg)
{
	return msg->is_will;
}

const char *
vmq_msg_get_origin(const VmqMsg *msg)
{
	return msg_origin(msg);
}

VmqStamp
vmq_msg_get_stamp(const VmqMsg *msg)
{
	return msg->stamp;
}

const char *
vmq_msg_get_group(const VmqMsg *msg)
{
	return msg_group(msg);
}

uint8_t
vmq_msg_get_refusals(const VmqMsg *msg)
{
	return msg->has_group ? (uint8_t) msg_group(msg)[-1] : 0;
}

uint16_t
vmq_msg_get_sender(const VmqMsg *msg)
{
	return msg->sender;
}

VmqAddr
vmq_msg_get_publisher(const VmqMsg *msg)
{
	return msg->publisher;
}

uint32_t
vmq_msg_get_expiry_s(const VmqMsg *msg)
{
	return msg->expires_ms == 0 ? VMQ_NO_EXPIRY : msg_expiry_s(msg, clock_monotonic_ms());
}
