/* SPDX-License-Identifier: Apache-2.0 */
/* crossings.c - finds the retained messages that have crossed on the line */
#include "crossings.h"

#include <vibemq/hash.h>

typedef enum {
	WATCH_SENT, /* the other broker has not taken `sent`, and may have refused it */
	WATCH_TAKEN,
	WATCH_ASKED,  /* and no answer has shown that the brokers agree */
	WATCH_AGREED, /* it was asked for */
} WatchState;

typedef struct {
	WatchState state;
	Digest     sent;
	int64_t    last_ms; /* of a message in either direction */

	/* An answer is recognized even if the topic has changed since the question. */
	bool   has_question;
	Digest asked_sent, asked_here;
} Watch;

struct Crossings {
	GHashTable *watches; /* by key */
};

Crossings *
crossings_new(void)
{
	Crossings *crossings = g_new(Crossings, 1);

	crossings->watches = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	return crossings;
}

void
crossings_free(Crossings *crossings)
{
	g_hash_table_unref(crossings->watches);
	g_free(crossings);
}

void
crossings_end(Crossings *crossings)
{
	g_hash_table_remove_all(crossings->watches);
}

void
crossings_sent(Crossings *crossings, const Message *message, int64_t now_ms)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, message->key);

	if (watch == NULL) {
		watch = g_new0(Watch, 1);
		g_hash_table_insert(crossings->watches, g_strdup(message->key), watch);
	}
	watch->state = WATCH_SENT;
	watch->sent = message_digest(message->payload);
	watch->last_ms = now_ms;
}

void
crossings_taken(Crossings *crossings, const char *key, Digest payload, int64_t now_ms)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, key);

	if (watch == NULL || payload != watch->sent)
		return;
	watch->state = WATCH_TAKEN;
	watch->last_ms = now_ms;
}

void
crossings_received(Crossings *crossings, const char *key, int64_t now_ms)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, key);

	if (watch == NULL)
		return;
	watch->state = MIN(watch->state, WATCH_TAKEN);
	watch->last_ms = now_ms;
}

static gboolean
is_due(G_GNUC_UNUSED void *key, void *value, void *quiet_ms)
{
	const Watch *watch = value;

	return watch->state == WATCH_TAKEN && watch->last_ms <= *(const int64_t *) quiet_ms;
}

bool
crossings_are_due(const Crossings *crossings, int64_t quiet_ms)
{
	return g_hash_table_find(crossings->watches, is_due, &quiet_ms) != NULL;
}

void
crossings_review(Crossings *crossings, const Mirror *mirror, const Notes *notes, int64_t quiet_ms,
                 GPtrArray *asked)
{
	GHashTableIter all;
	void          *key, *value;

	g_hash_table_iter_init(&all, crossings->watches);
	while (g_hash_table_iter_next(&all, &key, &value)) {
		Watch *watch = value;

		if (!is_due(key, watch, &quiet_ms))
			continue;

		g_autoptr(VmqMsg) here = notes_look_up(notes, key);
		Crossing crossing = mirror_check_crossing(mirror, key, here);

		if (crossing == CROSSING_NONE) {
			g_hash_table_iter_remove(&all);
		} else if (crossing == CROSSING_POSSIBLE) {
			watch->state = WATCH_ASKED;
			watch->has_question = true;
			watch->asked_sent = watch->sent;
			watch->asked_here = notes_digest(here);
			g_ptr_array_add(asked, key);
		}
	}
}

bool
crossings_is_asked(const Crossings *crossings, const char *key)
{
	const Watch *watch = g_hash_table_lookup(crossings->watches, key);

	return watch != NULL && watch->has_question;
}

bool
crossings_answer(Crossings *crossings, const Message *message)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, message->key);
	Digest there = message_digest(message->payload);

	g_assert(watch != NULL && watch->has_question);
	if (watch->state == WATCH_ASKED && there == watch->asked_here)
		watch->state = WATCH_AGREED;
	return there != watch->asked_here && there != watch->asked_sent;
}

static gboolean
conclude(void *key, void *value, void *differing)
{
	Watch *watch = value;

	watch->has_question = false;
	if (watch->state == WATCH_ASKED)
		g_ptr_array_add(differing, g_strdup(key));
	return watch->state >= WATCH_ASKED;
}

void
crossings_conclude(Crossings *crossings, GPtrArray *differing)
{
	g_hash_table_foreach_remove(crossings->watches, conclude, differing);
}
