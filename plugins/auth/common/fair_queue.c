/* SPDX-License-Identifier: Apache-2.0 */
#include "common/fair_queue.h"

/* The items of one key. It exists only while there are any. */
typedef struct KeyQueue {
	char  *key;
	GQueue items;
	size_t bytes;
	GList  turn; /* link in FairQueue.turns */
} KeyQueue;

struct FairQueue {
	GHashTable *by_key; /* key to KeyQueue */
	GQueue turns; /* of KeyQueue: fair_queue_pop() takes from the first, and moves it to the end */
	unsigned n_items;
};

static void
key_queue_free(void *data)
{
	KeyQueue *keyed = data;

	g_free(keyed->key);
	g_free(keyed);
}

FairQueue *
fair_queue_new(void)
{
	FairQueue *queue = g_new0(FairQueue, 1);

	queue->by_key = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, key_queue_free);
	return queue;
}

void
fair_queue_free(FairQueue *queue)
{
	g_assert(queue->turns.length == 0);
	g_hash_table_unref(queue->by_key);
	g_free(queue);
}

bool
fair_queue_push(FairQueue *queue, const char *key, unsigned max, FairItem *item, void *owner)
{
	KeyQueue *keyed = g_hash_table_lookup(queue->by_key, key);

	if ((keyed != NULL ? keyed->items.length : 0) >= max)
		return false;
	if (keyed == NULL) {
		keyed = g_new0(KeyQueue, 1);
		keyed->key = g_strdup(key);
		keyed->turn.data = keyed;
		g_hash_table_insert(queue->by_key, keyed->key, keyed);
		g_queue_push_tail_link(&queue->turns, &keyed->turn);
	}
	item->link.data = owner;
	item->in = keyed;
	keyed->bytes += item->bytes;
	queue->n_items++;
	g_queue_push_tail_link(&keyed->items, &item->link);
	return true;
}

bool
fair_queue_remove(FairQueue *queue, FairItem *item)
{
	KeyQueue *keyed = item->in;

	if (keyed == NULL)
		return false;
	item->in = NULL;
	keyed->bytes -= item->bytes;
	queue->n_items--;
	g_queue_unlink(&keyed->items, &item->link);
	if (keyed->items.length == 0) {
		g_queue_unlink(&queue->turns, &keyed->turn);
		g_hash_table_remove(queue->by_key, keyed->key);
	}
	return true;
}

void *
fair_queue_pop(FairQueue *queue)
{
	GList *turn = g_queue_pop_head_link(&queue->turns);

	if (turn == NULL)
		return NULL;
	g_queue_push_tail_link(&queue->turns, turn);

	KeyQueue *keyed = turn->data;
	FairItem *item = (FairItem *) keyed->items.head; /* the link is its first member */

	fair_queue_remove(queue, item);
	return item->link.data;
}

bool
fair_queue_is_empty(const FairQueue *queue)
{
	return queue->n_items == 0;
}

size_t
fair_queue_get_bytes(const FairQueue *queue, const char *key)
{
	const KeyQueue *keyed = g_hash_table_lookup(queue->by_key, key);

	return keyed != NULL ? keyed->bytes : 0;
}

unsigned
fair_queue_count_before(const FairQueue *queue, const char *key)
{
	const KeyQueue *keyed = g_hash_table_lookup(queue->by_key, key);
	guint64         n_turns = keyed != NULL ? keyed->items.length + 1 : 1;

	return (unsigned) MIN(queue->n_items, n_turns * queue->turns.length);
}
