/* SPDX-License-Identifier: Apache-2.0 */
/* deferred.c - the QoS 0 messages that wait in a burst, and which of them is sent next */
#include "session/deferred.h"

#include "base/hash.h"

/* Without rule 1, a steady flow of messages with QoS 1 could stop the list for ever. */
#define PASSING_FACTOR 8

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
deferred_add(Deferred *list, Delivery delivery, int64_t position)
{
	DeferredEntry *oldest = find_oldest_of_topic(list, delivery.msg);
	DeferredEntry *entry = g_new(DeferredEntry, 1);

	*entry = (DeferredEntry){{.data = entry}, delivery, entry, entry, position};
	if (list->topics == NULL)
		list->topics = g_hash_table_new(hash_topic, have_same_topic);
	if (oldest == NULL) {
		g_hash_table_add(list->topics, entry);
	} else {
		entry->newer = oldest;
		entry->older = oldest->older;
		entry->newer->older = entry->older->newer = entry;
	}
	g_queue_push_tail_link(delivery.is_shared ? &list->jobs : &list->others, &entry->link);
	list->bytes += delivery_bytes(&delivery);
	if (delivery.is_shared)
		list->job_bytes += delivery_bytes(&delivery);
}

Delivery
deferred_remove(Deferred *list, DeferredEntry *entry)
{
	Delivery delivery = entry->delivery;
	uint64_t bytes = delivery_bytes(&delivery);

	if (entry->newer == entry)
		g_hash_table_remove(list->topics, entry);
	else if (find_oldest_of_topic(list, delivery.msg) == entry)
		g_hash_table_add(list->topics, entry->newer);
	entry->older->newer = entry->newer;
	entry->newer->older = entry->older;
	if (list->blocker == entry)
		list->blocker = NULL;
	if (list->unvisited == &entry->link)
		list->unvisited = entry->link.next;
	if (list->others.head == &entry->link)
		list->passed_bytes -= MIN(list->passed_bytes, bytes * PASSING_FACTOR);
	g_queue_unlink(delivery.is_shared ? &list->jobs : &list->others, &entry->link);
	g_free(entry);
	list->bytes -= bytes;
	if (delivery.is_shared)
		list->job_bytes -= bytes;
	if (deferred_count(list) == 0) {
		g_hash_table_unref(list->topics);
		*list = (Deferred){0};
	}
	return delivery;
}

DeferredEntry *
deferred_get_oldest(const Deferred *list)
{
	return (list->others.length > 0 ? list->others : list->jobs).head->data;
}

DeferredEntry *
deferred_get_newest(const Deferred *list)
{
	return (list->others.length > 0 ? list->others : list->jobs).tail->data;
}

DeferredEntry *
deferred_find_blocker(Deferred *list, VmqMsg *msg, int64_t position)
{
	DeferredEntry *oldest = find_oldest_of_topic(list, msg);

	if (oldest == NULL || oldest->position > position)
		return NULL;
	list->blocker = oldest;
	return oldest;
}

void
deferred_note_passed(Deferred *list, size_t bytes)
{
	if (list->others.length > 0)
		list->passed_bytes += bytes;
}

DeferredEntry *
deferred_find_due(const Deferred *list, int64_t position)
{
	const DeferredEntry *due = deferred_get_oldest(list);

	if (due->position > position ||
	    delivery_bytes(&due->delivery) > list->passed_bytes / PASSING_FACTOR)
		due = list->jobs.head != NULL ? list->jobs.head->data : NULL;
	return due != NULL ? find_oldest_of_topic(list, due->delivery.msg) : NULL;
}

DeferredEntry *
deferred_get_next(const Deferred *list)
{
	return list->blocker != NULL
	               ? list->blocker
	               : find_oldest_of_topic(list, deferred_get_oldest(list)->delivery.msg);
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
