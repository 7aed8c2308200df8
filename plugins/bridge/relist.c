/* SPDX-License-Identifier: Apache-2.0 */
/* relist.c - whether the other broker has to list its retained messages again, with QoS 0 */
#include "relist.h"

#include <vibemq/hash.h>

/* A queue that has overflowed has sent all that it holds, and none is taken to hold fewer. */
#define SMALLEST_QUEUE 10

typedef struct {
	Digest payload;
	unsigned n_copies;    /* that may still come */
	bool     is_replaced; /* by a live message, so only queued copies can follow */
} Entry;

void
relist_lose_session(Relist *relist)
{
	relist->has_lost = true;
}

void
relist_count(Relist *relist, const Message *message, bool is_listing)
{
	if (message->qos == 0)
		return;
	relist->n_queued += !is_listing;
	relist->n_beside += is_listing;
	relist->n_listed += is_listing && message->key != NULL;
}

/* A first list that has overflowed shows about how much the queue holds. */
bool
relist_is_needed(const Relist *relist, const BrokerTerms *terms)
{
	return terms->lists_retained && relist->n_beside >= SMALLEST_QUEUE &&
	       (terms->protocol == MQTT_V5 || relist->has_lost ||
	        relist->n_queued >= MAX(relist->n_listed / 2, SMALLEST_QUEUE));
}

void
relist_begin(Relist *relist)
{
	g_assert(relist->entries == NULL);
	relist->entries = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	relist->deferred = g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, g_free);
}

/* With MQTT 3 a broker may also leave out the second list, and only send the third. */
static void
add_entry(Relist *relist, const Message *message, bool has_third, unsigned n_filters)
{
	Entry *entry = g_new0(Entry, 1);

	entry->payload = message_digest(message->payload);
	entry->n_copies = n_filters * (has_third && message->qos == 0 ? 2 : 1) - 1;
	g_hash_table_insert(relist->entries, g_strdup(message->key), entry);
}

/* A list may begin before its SUBACK, but then with QoS 0. */
Relisted
relist_take(Relist *relist, const Message *message, const BrokerTerms *terms, Lists lists)
{
	Entry *entry = g_hash_table_lookup(relist->entries, message->key);
	bool   is_other = entry != NULL && entry->payload != message_digest(message->payload);
	bool   is_early = lists.n_unanswered == lists.n_second;
	bool   has_third = terms->protocol < MQTT_V5;

	if (is_other && is_early) { /* what was taken for the list was live */
		g_hash_table_remove(relist->entries, message->key);
		entry = NULL;
	}
	if (entry == NULL) {
		if (lists.n_second == 0 || message->payload.size == 0 ||
		    (message->qos > 0 && (is_early || !has_third)))
			return RELISTED_LIVE;
		add_entry(relist, message, has_third, lists.n_second);
		return RELISTED_FIRST;
	}
	if (is_other && message->qos > 0)
		entry->n_copies = 0;
	entry->is_replaced |= is_other;
	if (is_other || entry->n_copies == 0 ||
	    (message->qos > 0 ? !has_third : entry->is_replaced))
		return RELISTED_LIVE;
	entry->n_copies--;
	return RELISTED_COPY;
}

bool
relist_defer(Relist *relist, const Message *message)
{
	relist_replace(relist, message->key);
	if (relist->deferred == NULL || message->qos > 0 ||
	    relist->deferred_bytes + message_size(message) > MAX_DEFERRED_BYTES)
		return false;

	Message *copy = message_copy(message);

	g_hash_table_insert(relist->deferred, (void *) copy->key, copy);
	relist->deferred_bytes += message_size(copy);
	return true;
}

void
relist_replace(Relist *relist, const char *key)
{
	const Message *deferred =
		relist->deferred != NULL ? g_hash_table_lookup(relist->deferred, key) : NULL;

	if (deferred == NULL)
		return;
	relist->deferred_bytes -= message_size(deferred);
	g_hash_table_remove(relist->deferred, key);
}

GHashTable *
relist_take_deferred(Relist *relist)
{
	relist->deferred_bytes = 0;
	return g_steal_pointer(&relist->deferred);
}

void
relist_end(Relist *relist, bool is_whole)
{
	g_clear_pointer(&relist->entries, g_hash_table_unref);
	g_clear_pointer(&relist->deferred, g_hash_table_unref);
	relist->deferred_bytes = relist->n_beside = relist->n_listed = 0;
	if (is_whole)
		*relist = (Relist){0};
}
