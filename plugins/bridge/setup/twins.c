/* SPDX-License-Identifier: Apache-2.0 */
/* twins.c - forwards one of the copies that the other broker sends of a message for overlapping filters */
#include "setup/twins.h"

/* After a reconnect, the copies that were forwarded come again without their twins, and may follow each other. */
static bool
is_twin(const Twins *twins, const Message *message, uint32_t label)
{
	if (label == 0 || twins->n_labels == 0 || twins->n_labels == MAX_TWINS ||
	    (message->dup && message->qos > twins->qos))
		return false;
	for (unsigned i = 0; i < twins->n_labels; i++)
		if (twins->labels[i] == label)
			return false;
	return message_digest(message->topic) == twins->topic &&
	       message_digest(message->payload) == twins->payload;
}

static void
release(Twins *twins, bool is_outdone)
{
	g_autofree Message *held = g_steal_pointer(&twins->held);

	twins->ping = 0;
	if (held != NULL && is_outdone)
		relay_skip(twins->relay, SIDE_REMOTE, held);
	else if (held != NULL)
		twins->pass(twins->data, held);
}

void
twins_put(Twins *twins, const Message *message, bool may_be_listed)
{
	bool     may_be_outdone = false;
	uint32_t label =
		may_be_listed ? 0
			      : subscriptions_read_label(twins->remote, message, &may_be_outdone);
	bool has_twin = is_twin(twins, message, label);

	if (!has_twin)
		twins->n_labels = 0;
	if (label != 0)
		twins->labels[twins->n_labels++] = label;
	if (has_twin && message->qos <= twins->qos) {
		relay_skip(twins->relay, SIDE_REMOTE, message);
		return;
	}
	release(twins, has_twin);
	if (label != 0) {
		twins->topic = message_digest(message->topic);
		twins->payload = message_digest(message->payload);
		twins->qos = message->qos;
	}
	if (may_be_outdone && !message->dup)
		twins->held = message_copy(message);
	else
		twins->pass(twins->data, message);
}

void
twins_pump(Twins *twins)
{
	if (twins->held != NULL && twins->ping == 0)
		twins->ping = relay_ping(twins->relay, SIDE_REMOTE);
	else if (twins->held != NULL && relay_has_passed(twins->relay, SIDE_REMOTE, twins->ping))
		release(twins, false);
}

void
twins_end(Twins *twins)
{
	g_clear_pointer(&twins->held, g_free);
	twins->ping = 0;
	twins->n_labels = 0;
}
