/* SPDX-License-Identifier: Apache-2.0 */
/* deferred.c - the QoS 0 messages that wait in a burst, in their order and by topic */
#include "session/burst/deferred.h"

#include "base/hash.h"

#include <vibemq/broker.h>

#define SHORT_TOPIC_MESSAGES 64

static VmqBytes
get_topic(const DeferredEntry *entry)
{
	return msg_topic(entry->delivery.msg);
}

static guint
hash_topic(gconstpointer entry)
{
	return (guint) hash_bytes(get_topic(entry));
}

static gboolean
have_same_topic(gconstpointer a, gconstpointer b)
{
	VmqBytes one = get_topic(a), other = get_topic(b);

	return one.size == other.size && memcmp(one.data, other.data, one.size) == 0;
}

static DeferredEntry *
find_oldest_of_topic(const Deferred *list, VmqMsg *msg)
{
	return list->topics != NULL
	               ? g_hash_table_lookup(list->topics, &(DeferredEntry){.delivery.msg = msg})
	               : NULL;
}

void
deferred_add(Deferred *list, Delivery delivery, int64_t position, bool is_urgent)
{
	DeferredEntry *oldest = find_oldest_of_topic(list, delivery.msg);
	DeferredEntry *entry = g_new(DeferredEntry, 1);

	*entry = (DeferredEntry){{.data = entry}, delivery, entry, entry, position, is_urgent};
	if (list->topics == NULL)
		list->topics = g_hash_table_new(hash_topic, have_same_topic);
	if (oldest == NULL) {
		g_hash_table_add(list->topics, entry);
	} else {
		entry->newer = oldest;
		entry->older = oldest->older;
		entry->newer->older = entry->older->newer = entry;
	}
	g_queue_push_tail_link(entry->is_urgent ? &list->urgent : &list->others, &entry->link);
	list->bytes += delivery_bytes(&delivery);
	list->urgent_bytes += is_urgent ? delivery_bytes(&delivery) : 0;
}

Delivery
deferred_remove(Deferred *list, DeferredEntry *entry)
{
	Delivery delivery = entry->delivery;

	if (entry->newer == entry)
		g_hash_table_remove(list->topics, entry);
	else if (find_oldest_of_topic(list, delivery.msg) == entry)
		g_hash_table_add(list->topics, entry->newer);
	entry->older->newer = entry->newer;
	entry->newer->older = entry->older;
	if (list->unvisited == &entry->link)
		list->unvisited = entry->link.next;
	g_queue_unlink(entry->is_urgent ? &list->urgent : &list->others, &entry->link);
	list->bytes -= delivery_bytes(&delivery);
	list->urgent_bytes -= entry->is_urgent ? delivery_bytes(&delivery) : 0;
	g_free(entry);
	if (deferred_count(list) == 0)
		g_clear_pointer(&list->topics, g_hash_table_unref);
	return delivery;
}

DeferredEntry *
deferred_get_oldest(const Deferred *list)
{
	return (list->others.length > 0 ? list->others : list->urgent).head->data;
}

DeferredEntry *
deferred_get_newest(const Deferred *list)
{
	return (list->others.length > 0 ? list->others : list->urgent).tail->data;
}

DeferredEntry *
deferred_find_blocker(const Deferred *list, VmqMsg *msg, int64_t position)
{
	DeferredEntry *oldest = find_oldest_of_topic(list, msg);

	return oldest != NULL && oldest->position <= position ? oldest : NULL;
}

bool
deferred_is_topic_short(const DeferredEntry *oldest, uint64_t most_bytes)
{
	const DeferredEntry *entry = oldest;
	uint64_t             bytes = 0;

	for (unsigned n = 0; n < SHORT_TOPIC_MESSAGES; n++) {
		bytes += delivery_bytes(&entry->delivery);
		entry = entry->newer;
		if (entry == oldest)
			return bytes <= most_bytes;
	}
	return false;
}

GPtrArray *
deferred_find_matching(const Deferred *list, const char *filter)
{
	const GQueue *lines[] = {&list->urgent, &list->others};
	GPtrArray    *found = g_ptr_array_new();

	for (size_t i = 0; i < G_N_ELEMENTS(lines); i++)
		for (const GList *link = lines[i]->head; link != NULL; link = link->next)
			if (vmq_filter_matches(filter, get_topic(link->data)))
				g_ptr_array_add(found, link->data);
	return found;
}

void
deferred_begin_visit(Deferred *list)
{
	list->unvisited = list->others.head;
}

DeferredEntry *
deferred_visit(Deferred *list)
{
	GList *link = list->unvisited;

	if (link == NULL)
		return NULL;
	list->unvisited = link->next;
	return link->data;
}
