/* SPDX-License-Identifier: Apache-2.0 */
/* crossings.c - finds the retained messages that have crossed on the line */
#include "retained/crossings.h"

#include <vibemq/hash.h>

typedef enum {
	WATCH_SENT, /* the other broker has not taken `sent`, and may have refused it */
	WATCH_TAKEN,
	WATCH_ASKED,
	WATCH_DIFFERS, /* the answer was `sent` */
	WATCH_OVER,    /* it was anything else */
} WatchState;

typedef struct {
	WatchState state;
	Digest     sent, received; /* the last ones */
	Digest     here;           /* when the question began */
	int64_t    last_ms;        /* of a message in either direction */
	bool       has_reply;      /* a message from there has come after `sent` was taken */
	GArray    *may_be_told;    /* of Digest, while a question may be open; else NULL */
} Watch;

struct Crossings {
	GHashTable *watches; /* by key */
};

static void
watch_free(void *data)
{
	g_autofree Watch *watch = data;

	g_clear_pointer(&watch->may_be_told, g_array_unref);
}

static void
note_message(Watch *watch, Digest payload, int64_t now_ms)
{
	watch->last_ms = now_ms;
	if (watch->may_be_told != NULL)
		g_array_append_val(watch->may_be_told, payload);
}

Crossings *
crossings_new(void)
{
	Crossings *crossings = g_new(Crossings, 1);

	crossings->watches = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, watch_free);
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
	watch->has_reply = false;
	note_message(watch, watch->sent, now_ms);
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
crossings_received(Crossings *crossings, const Message *message, int64_t now_ms)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, message->key);

	if (watch == NULL)
		return;
	watch->state = MIN(watch->state, WATCH_TAKEN);
	watch->has_reply = watch->state == WATCH_TAKEN;
	watch->received = message_digest(message->payload);
	note_message(watch, watch->received, now_ms);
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
crossings_review(Crossings *crossings, const Mirror *mirror, int64_t quiet_ms, GPtrArray *asked)
{
	GHashTableIter all;
	void          *key, *value;

	g_hash_table_iter_init(&all, crossings->watches);
	while (g_hash_table_iter_next(&all, &key, &value)) {
		Watch *watch = value;

		if (!is_due(key, watch, &quiet_ms))
			continue;

		g_autoptr(VmqMsg) here = notes_look_up(key);
		Crossing crossing = mirror_check_crossing(mirror, key, here);

		if (crossing == CROSSING_NONE) {
			g_hash_table_iter_remove(&all);
		} else if (crossing == CROSSING_POSSIBLE) {
			watch->state = WATCH_ASKED;
			watch->here = notes_digest(here);
			watch->may_be_told = g_array_new(FALSE, FALSE, sizeof(Digest));
			g_array_append_val(watch->may_be_told, watch->here);
			g_array_append_val(watch->may_be_told, watch->sent);
			g_array_append_val(watch->may_be_told, watch->received);
			g_ptr_array_add(asked, key);
		}
	}
}

bool
crossings_is_asked(const Crossings *crossings, const char *key)
{
	const Watch *watch = g_hash_table_lookup(crossings->watches, key);

	return watch != NULL && watch->may_be_told != NULL;
}

bool
crossings_needs_answer(const Crossings *crossings, const char *key)
{
	const Watch *watch = g_hash_table_lookup(crossings->watches, key);

	return watch != NULL && watch->state == WATCH_ASKED;
}

bool
crossings_take_answer(Crossings *crossings, const Message *message, bool is_certain)
{
	Watch *watch = g_hash_table_lookup(crossings->watches, message->key);
	Digest there = message_digest(message->payload);
	bool   is_answer = is_certain;

	g_assert(watch != NULL && watch->may_be_told != NULL);
	for (guint i = 0; i < watch->may_be_told->len; i++)
		is_answer |= g_array_index(watch->may_be_told, Digest, i) == there;
	if (is_answer && watch->state == WATCH_ASKED)
		watch->state = there == watch->sent ? WATCH_DIFFERS : WATCH_OVER;
	return is_answer;
}

void
crossings_conclude(Crossings *crossings, CrossingAbsentFunc is_absent, void *data,
                   GPtrArray *differing)
{
	GHashTableIter all;
	void          *key, *value;

	g_hash_table_iter_init(&all, crossings->watches);
	while (g_hash_table_iter_next(&all, &key, &value)) {
		Watch *watch = value;

		g_clear_pointer(&watch->may_be_told, g_array_unref);
		if (watch->state == WATCH_DIFFERS ||
		    (watch->state == WATCH_ASKED &&
		     (!watch->has_reply || (watch->here != 0 && is_absent(data, key)))))
			g_ptr_array_add(differing, g_strdup(key));
		if (watch->state >= WATCH_ASKED)
			g_hash_table_iter_remove(&all);
	}
}
