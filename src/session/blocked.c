/* SPDX-License-Identifier: Apache-2.0 */
/* blocked.c - queued messages that wait for deferred messages of their topic */
#include "session/blocked.h"

#include "base/hash.h"
#include "run/worker.h"

#include <vibemq/hash.h>

/* So long before it expires, a message stops waiting, which would lose it. That is two ticks of a burst. */
#define EXPIRY_MARGIN_MS 500

typedef struct {
	GList   turn;
	GBytes *name;     /* empty for jobs */
	GQueue  messages; /* of GSequenceIter; never empty */
	GQueue  expiring; /* those of its Messages that expire sooner than all later ones */
} Topic;

typedef struct {
	VmqMsg *msg;
	int64_t position;
	Topic  *topic;
} Message;

static void
free_topic(void *data)
{
	Topic *topic = data;

	g_bytes_unref(topic->name);
	g_queue_clear(&topic->messages);
	g_queue_clear(&topic->expiring);
	g_free(topic);
}

static void
free_message(void *message)
{
	vmq_msg_unref(((Message *) message)->msg);
	g_free(message);
}

void
blocked_clear(Blocked *self)
{
	g_clear_pointer(&self->messages, g_sequence_free);
	g_clear_pointer(&self->topics, g_hash_table_unref);
	g_queue_init(&self->turns);
}

static uint64_t
count(const Blocked *self)
{
	return self->messages != NULL ? (uint64_t) g_sequence_get_length(self->messages) : 0;
}

static Message *
get_at(const Blocked *self, uint64_t place)
{
	return g_sequence_get(g_sequence_get_iter_at_pos(self->messages, (int) place));
}

/* A message that has left the queue behind that one makes this too high, which keeps the order, too. */
int64_t
blocked_get_next_position(const Blocked *self, const Queue *queue)
{
	return self->position - (int64_t) queue_size(queue).n + (int64_t) count(self);
}

int64_t
blocked_get_first_position(const Blocked *self, const Queue *queue)
{
	return count(self) > 0 ? get_at(self, 0)->position : blocked_get_next_position(self, queue);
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
	if (queue_is_empty(queue) || entry->position <= blocked_get_first_position(self, queue))
		return false;

	unsigned bit = get_topic_bit(entry->delivery.msg);

	return self->queued_topics[bit / 8] & 1u << bit % 8;
}

bool
blocked_is_whole_queue(const Blocked *self, const Queue *queue)
{
	if (count(self) == 0 || count(self) < queue_size(queue).n)
		return false;

	g_autoptr(GBytes) jobs = g_bytes_new_static("", 0);

	return !g_hash_table_contains(self->topics, jobs);
}

static void
add_expiring(Topic *topic, Message *message)
{
	for (const Message *last; (last = g_queue_peek_tail(&topic->expiring)) != NULL &&
	                          last->msg->expires_ms >= message->msg->expires_ms;)
		g_queue_pop_tail(&topic->expiring);
	g_queue_push_tail(&topic->expiring, message);
}

/* 0: none of its messages expires. */
static int64_t
get_expiry_ms(Topic *topic)
{
	const Message *soonest = g_queue_peek_head(&topic->expiring);

	return soonest != NULL ? soonest->msg->expires_ms : 0;
}

static bool
is_near(int64_t expiry_ms)
{
	return expiry_ms != 0 && expiry_ms <= vmq_now_ms() + EXPIRY_MARGIN_MS;
}

static void
note_expiry(Blocked *self, int64_t expiry_ms)
{
	if (expiry_ms != 0 && (self->expiry_ms == 0 || expiry_ms < self->expiry_ms))
		self->expiry_ms = expiry_ms;
}

void
blocked_hurry(Blocked *self)
{
	if (!is_near(self->expiry_ms))
		return;
	self->expiry_ms = 0;
	for (GList *turn = self->turns.head, *next; turn != NULL; turn = next) {
		next = turn->next;
		note_expiry(self, get_expiry_ms(turn->data));
		if (is_near(get_expiry_ms(turn->data))) {
			g_queue_unlink(&self->turns, turn);
			g_queue_push_head_link(&self->turns, turn);
		}
	}
}

/* Returns false if the delivery, which follows the blocked ones, is free. */
static bool
add_if_blocked(Blocked *self, const Delivery *delivery, int64_t position, const Deferred *deferred)
{
	VmqBytes text = msg_topic(delivery->msg);
	g_autoptr(GBytes) name =
		delivery->is_shared ? g_bytes_new_static("", 0) : g_bytes_new(text.data, text.size);
	Topic *topic = self->topics != NULL ? g_hash_table_lookup(self->topics, name) : NULL;

	if (topic == NULL && deferred_find_blocker(deferred, delivery->msg, position) == NULL)
		return false;
	if (self->messages == NULL) {
		self->messages = g_sequence_new(free_message);
		self->topics =
			g_hash_table_new_full(vmq_bytes_hash, g_bytes_equal, NULL, free_topic);
	}
	if (topic == NULL) {
		topic = g_new(Topic, 1);
		*topic = (Topic){{.data = topic}, g_bytes_ref(name)};
		g_hash_table_insert(self->topics, name, topic);
		g_queue_push_tail_link(&self->turns, &topic->turn);
	}

	Message *message = g_new(Message, 1);

	*message = (Message){vmq_msg_ref(delivery->msg), position, topic};
	g_queue_push_tail(&topic->messages, g_sequence_append(self->messages, message));
	if (message->msg->expires_ms != 0)
		add_expiring(topic, message);
	note_expiry(self, message->msg->expires_ms);
	return true;
}

void
blocked_note_taken(Blocked *self, uint64_t place)
{
	if (place >= count(self))
		return;

	Topic *topic = get_at(self, place)->topic;

	g_assert(g_sequence_get(topic->messages.head->data) == get_at(self, place));
	if (g_queue_peek_head(&topic->expiring) == get_at(self, place))
		g_queue_pop_head(&topic->expiring);
	g_sequence_remove(g_queue_pop_head(&topic->messages));
	g_queue_unlink(&self->turns, &topic->turn);
	if (is_near(get_expiry_ms(topic)))
		g_queue_push_head_link(&self->turns, &topic->turn);
	else if (topic->messages.length > 0)
		g_queue_push_tail_link(&self->turns, &topic->turn);
	else
		g_hash_table_remove(self->topics, topic->name);
}

static bool
is_still_at(const Blocked *self, const Queue *queue, uint64_t place)
{
	const Delivery *delivery = queue_peek(queue, place);

	return delivery != NULL && delivery->msg == get_at(self, place)->msg;
}

static GSequenceIter *
get_first_in_turn(const Blocked *self)
{
	return ((const Topic *) self->turns.head->data)->messages.head->data;
}

DeferredEntry *
blocked_find_blocker(const Blocked *self, const Deferred *deferred)
{
	if (self->turns.length == 0)
		return NULL;

	const Message *first = g_sequence_get(get_first_in_turn(self));

	if (is_near(get_expiry_ms(first->topic)))
		return NULL;
	return deferred_find_blocker(deferred, first->msg, first->position);
}

void
blocked_end_turn(Blocked *self, const Deferred *deferred)
{
	if (blocked_find_blocker(self, deferred) != NULL)
		g_queue_push_tail_link(&self->turns, g_queue_pop_head_link(&self->turns));
}

uint64_t
blocked_find_free(Blocked *self, const Queue *queue, const Deferred *deferred)
{
	/* The queue may have dropped messages, usually its first ones, or have moved them to the disk. */
	while (count(self) > 0 && !is_still_at(self, queue, 0))
		blocked_note_taken(self, 0);
	if (count(self) > 0 && !is_still_at(self, queue, count(self) - 1))
		blocked_clear(self);
	if (count(self) > 0 && blocked_find_blocker(self, deferred) == NULL) {
		uint64_t place = (uint64_t) g_sequence_iter_get_position(get_first_in_turn(self));

		if (is_still_at(self, queue, place))
			return place;
		blocked_clear(self);
	}
	for (; worker_steps_left(worker_here()) > 0; worker_take_steps(worker_here(), 1)) {
		const Delivery *next = queue_peek(queue, count(self));

		if (next == NULL)
			break;
		if (next->qos == 0 ||
		    !add_if_blocked(self, next, blocked_get_next_position(self, queue), deferred))
			return count(self);
	}
	return QUEUE_NOWHERE;
}
