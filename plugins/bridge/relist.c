/* SPDX-License-Identifier: Apache-2.0 */
/* relist.c - whether the other broker has to list its retained messages again, with QoS 0 */
#include "relist.h"

#include <vibemq/hash.h>

/* A queue that has overflowed has sent all that it holds, and none is taken to hold fewer. */
#define SMALLEST_QUEUE 10

typedef struct {
	Digest payload;
	bool   has_copy;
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
}

/* With MQTT 3 a broker may also leave out the second list, and only send the third. */
Relisted
relist_take(Relist *relist, const Message *message, const BrokerTerms *terms)
{
	Entry *entry = g_hash_table_lookup(relist->entries, message->key);
	Digest payload = message_digest(message->payload);

	if (terms->protocol == MQTT_V5 && (entry != NULL || message->qos > 0))
		return RELISTED_LIVE;
	if (entry == NULL) {
		entry = g_new(Entry, 1);
		*entry = (Entry){.payload = payload, .has_copy = message->qos > 0};
		g_hash_table_insert(relist->entries, g_strdup(message->key), entry);
		return RELISTED_FIRST;
	}
	if (entry->has_copy || entry->payload != payload)
		return RELISTED_LIVE;
	entry->has_copy = true;
	return RELISTED_COPY;
}

void
relist_end(Relist *relist, bool is_whole)
{
	g_clear_pointer(&relist->entries, g_hash_table_unref);
	relist->n_beside = relist->n_listed = 0;
	if (is_whole)
		*relist = (Relist){0};
}
