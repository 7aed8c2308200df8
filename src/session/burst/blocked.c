/* SPDX-License-Identifier: Apache-2.0 */
/* blocked.c - queued messages that wait for deferred messages of their topic */
#include "session/burst/blocked.h"

#include "base/hash.h"
#include "run/worker.h"

#include <vibemq/hash.h>

typedef struct {
	VmqMsg *msg;
	int64_t position;
	GBytes *topic; /* empty for jobs */
} Message;

void
blocked_note_taken(Blocked *self, uint64_t place)
{
	g_autofree Message *first = place == 0 ? g_queue_pop_head(&self->messages) : NULL;

	if (first == NULL)
		return;
	if (g_hash_table_lookup(self->topics, first->topic) == first)
		g_hash_table_remove(self->topics, first->topic);
	if (self->messages.length == 0)
		g_clear_pointer(&self->topics, g_hash_table_unref);
	g_bytes_unref(first->topic);
	vmq_msg_unref(first->msg);
}

void
blocked_clear(Blocked *self)
{
	while (self->messages.length > 0)
		blocked_note_taken(self, 0);
}

/* A message that has left the queue behind that one makes this too high, which keeps the order, too. */
int64_t
blocked_get_next_position(const Blocked *self, const Queue *queue)
{
	return self->position - (int64_t) queue_size(queue).n + self->messages.length;
}

/* Of all queued messages. */
static int64_t
get_first_position(const Blocked *self, const Queue *queue)
{
	return self->messages.length > 0 ? ((const Message *) self->messages.head->data)->position
	                                 : blocked_get_next_position(self, queue);
}

static unsigned
get_topic_bit(const VmqMsg *msg)
{
	return hash_bytes(msg_topic(msg)) % BLOCKED_TOPIC_BITS;
}

void
blocked_note_queued(Blocked *self, const Queue *queue, const VmqMsg *msg)
{
	unsigned bit = get_topic_bit(msg);

	if (queue_size(queue).n == 1)
		memset(self->queued_topics, 0, sizeof(self->queued_topics));
	self->queued_topics[bit / 8] |= (uint8_t) (1u << bit % 8);
	self->position++;
}

bool
blocked_may_precede(const Blocked *self, const Queue *queue, const DeferredEntry *entry)
{
	if (queue_is_empty(queue) || entry->position <= get_first_position(self, queue))
		return false;

	unsigned bit = get_topic_bit(entry->delivery.msg);

	return self->queued_topics[bit / 8] & 1u << bit % 8;
}

bool
blocked_is_whole_queue(const Blocked *self, const Queue *queue)
{
	return self->messages.length > 0 && self->messages.length >= queue_size(queue).n;
}

/* Returns false if the delivery, which follows the blocked ones, is free. */
static bool
add_if_blocked(Blocked *self, const Delivery *delivery, int64_t position, const Deferred *deferred)
{
	VmqBytes text = msg_topic(delivery->msg);
	g_autoptr(GBytes) topic = g_bytes_new(text.data, delivery->is_shared ? 0 : text.size);

	if (!(self->topics != NULL && g_hash_table_contains(self->topics, topic)) &&
	    deferred_find_blocker(deferred, delivery->msg, position) == NULL)
		return false;
	if (self->topics == NULL)
		self->topics = g_hash_table_new(vmq_bytes_hash, g_bytes_equal);

	Message *message = g_new(Message, 1);

	*message = (Message){vmq_msg_ref(delivery->msg), position, g_steal_pointer(&topic)};
	g_hash_table_replace(self->topics, message->topic, message);
	g_queue_push_tail(&self->messages, message);
	return true;
}

DeferredEntry *
blocked_find_blocker(const Blocked *self, const Deferred *deferred)
{
	const Message *first = self->messages.length > 0 ? self->messages.head->data : NULL;

	return first != NULL ? deferred_find_blocker(deferred, first->msg, first->position) : NULL;
}

static bool
is_still_at(const Queue *queue, uint64_t place, const GList *link)
{
	const Delivery *delivery = queue_peek(queue, place);

	return delivery != NULL && delivery->msg == ((const Message *) link->data)->msg;
}

uint64_t
blocked_find_free(Blocked *self, const Queue *queue, const Deferred *deferred)
{
	GQueue *messages = &self->messages;

	/* The queue may have dropped messages, usually its first ones, or have moved them to the disk. */
	while (messages->length > 0 && !is_still_at(queue, 0, messages->head))
		blocked_note_taken(self, 0);
	if (messages->length > 0 && !is_still_at(queue, messages->length - 1, messages->tail))
		blocked_clear(self);
	if (messages->length > 0 && blocked_find_blocker(self, deferred) == NULL)
		return 0;
	for (; worker_steps_left(worker_here()) > 0; worker_take_steps(worker_here(), 1)) {
		const Delivery *next = queue_peek(queue, messages->length);

		if (next == NULL)
			break;
		if (next->qos == 0 ||
		    !add_if_blocked(self, next, blocked_get_next_position(self, queue), deferred))
			return messages->length;
	}
	return QUEUE_NOWHERE;
}
