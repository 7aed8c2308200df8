/* SPDX-License-Identifier: Apache-2.0 */
/* relist.c - whether the other broker has to list its retained messages again, with QoS 0 */
#include "retained/relist.h"

#include <vibemq/hash.h>

/* A queue that has overflowed has sent all that it holds, and none is taken to hold fewer. */
#define SMALLEST_QUEUE 10

typedef struct {
	Digest   payload;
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
	g_assert(relist->state == RELIST_NONE);
	relist->state = RELIST_DEFERRING;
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

/* A list may begin before its SUBACK, but then with QoS 0. Only a third one has a higher QoS. */
static bool
can_be_first(const Message *message, bool has_third, bool is_early)
{
	return message->payload.size > 0 && (message->qos == 0 || (has_third && !is_early));
}

static bool
can_be_copy(const Entry *entry, const Message *message, bool has_third)
{
	return entry->n_copies > 0 && (message->qos > 0 ? has_third : !entry->is_replaced);
}

/* A live message that has gone through the queue has no copy behind it. */
static void
replace_entry(Entry *entry, const Message *live)
{
	entry->is_replaced = true;
	if (live->qos > 0)
		entry->n_copies = 0;
}

Relisted
relist_take(Relist *relist, const Message *message, const BrokerTerms *terms, Lists lists)
{
	g_assert(relist->state != RELIST_NONE);

	Entry *entry = g_hash_table_lookup(relist->entries, message->key);
	bool   is_early = lists.n_unanswered == lists.n_second;
	bool   has_third = terms->protocol < MQTT_V5;

	if (entry != NULL && entry->payload == message_digest(message->payload)) {
		if (!can_be_copy(entry, message, has_third))
			return RELISTED_LIVE;
		entry->n_copies--;
		return RELISTED_COPY;
	}
	if (entry != NULL && !is_early) {
		replace_entry(entry, message);
		return RELISTED_LIVE;
	}
	g_hash_table_remove(relist->entries,
	                    message->key); /* what was taken for the list was live */
	if (lists.n_second == 0 || !can_be_first(message, has_third, is_early))
		return RELISTED_LIVE;
	add_entry(relist, message, has_third, lists.n_second);
	return RELISTED_FIRST;
}

Deferral
relist_defer(Relist *relist, const Message *message)
{
	relist_replace(relist, message->key);
	if (relist->state != RELIST_DEFERRING || message->qos > 0)
		return DEFERRAL_NEEDLESS;
	if (relist->deferred_bytes + message_size(message) > (size_t) MAX_DEFERRED_MIB << 20)
		return DEFERRAL_NO_ROOM;

	Message *copy = message_copy(message);

	g_hash_table_insert(relist->deferred, (void *) copy->key, copy);
	relist->deferred_bytes += message_size(copy);
	return DEFERRAL_KEPT;
}

void
relist_replace(Relist *relist, const char *key)
{
	const Message *deferred = relist->state == RELIST_DEFERRING
	                                  ? g_hash_table_lookup(relist->deferred, key)
	                                  : NULL;

	if (deferred == NULL)
		return;
	relist->deferred_bytes -= message_size(deferred);
	g_hash_table_remove(relist->deferred, key);
}

GHashTable *
relist_take_deferred(Relist *relist)
{
	g_assert(relist->state == RELIST_DEFERRING);
	relist->state = RELIST_FORWARDED;
	relist->deferred_bytes = 0;
	return g_steal_pointer(&relist->deferred);
}

void
relist_end(Relist *relist, bool is_whole)
{
	relist->state = RELIST_NONE;
	g_clear_pointer(&relist->entries, g_hash_table_unref);
	g_clear_pointer(&relist->deferred, g_hash_table_unref);
	relist->deferred_bytes = relist->n_beside = relist->n_listed = 0;
	if (is_whole)
		*relist = (Relist){0};
}
