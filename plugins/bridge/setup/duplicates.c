/* SPDX-License-Identifier: Apache-2.0 */
/* duplicates.c - forwards one of the copies that the other broker sends of a message for overlapping filters */
#include "setup/duplicates.h"

/* After a reconnect, the copies that were forwarded come again without their duplicates, and may follow each other. */
static bool
is_duplicate(const Duplicates *duplicates, const Message *message, uint32_t label)
{
	if (label == 0 || duplicates->n_labels == 0 || duplicates->n_labels == MAX_DUPLICATES ||
	    (message->dup && message->qos > duplicates->qos))
		return false;
	for (unsigned i = 0; i < duplicates->n_labels; i++)
		if (duplicates->labels[i] == label)
			return false;
	return message_digest(message->topic) == duplicates->topic &&
	       message_digest(message->payload) == duplicates->payload;
}

static void
release(Duplicates *duplicates, bool is_outdone)
{
	g_autofree Message *held = g_steal_pointer(&duplicates->held);

	duplicates->ping = 0;
	if (held != NULL && is_outdone)
		relay_skip(duplicates->relay, SIDE_REMOTE, held);
	else if (held != NULL)
		duplicates->pass(duplicates->data, held);
}

void
duplicates_put(Duplicates *duplicates, const Message *message, bool may_be_listed)
{
	bool     may_be_outdone = false;
	uint32_t label = may_be_listed ? 0
	                               : subscriptions_read_label(duplicates->remote, message,
	                                                          &may_be_outdone);
	bool     has_duplicate = is_duplicate(duplicates, message, label);

	if (!has_duplicate)
		duplicates->n_labels = 0;
	if (label != 0)
		duplicates->labels[duplicates->n_labels++] = label;
	if (has_duplicate && message->qos <= duplicates->qos) {
		relay_skip(duplicates->relay, SIDE_REMOTE, message);
		return;
	}
	release(duplicates, has_duplicate);
	if (label != 0) {
		duplicates->topic = message_digest(message->topic);
		duplicates->payload = message_digest(message->payload);
		duplicates->qos = message->qos;
	}
	if (may_be_outdone && !message->dup)
		duplicates->held = message_copy(message);
	else
		duplicates->pass(duplicates->data, message);
}

void
duplicates_pump(Duplicates *duplicates)
{
	if (duplicates->held != NULL && duplicates->ping == 0)
		duplicates->ping = relay_ping(duplicates->relay, SIDE_REMOTE);
	else if (duplicates->held != NULL &&
	         relay_has_passed(duplicates->relay, SIDE_REMOTE, duplicates->ping))
		release(duplicates, false);
}

void
duplicates_end(Duplicates *duplicates)
{
	g_clear_pointer(&duplicates->held, g_free);
	duplicates->ping = 0;
	duplicates->n_labels = 0;
}
