/* SPDX-License-Identifier: Apache-2.0 */
/*
 * received.c - the packet identifiers of QoS 2 messages that a client has not yet released
 *
 * The array has its entries without gaps, and is also a hash table with chains. The lowest bits of
 * an identifier choose its chain. Identifiers have 16 bits, so no chain is longer than 256.
 */
#include "session/received.h"

#include "base/blocks.h"

#include <string.h>

#define ROOM_LEAST 16

/* Returns the link to the identifier's entry, or the 0 at the end of its chain. */
static inline uint32_t *
find_link(const Received *set, uint16_t packet_id)
{
	uint32_t *link = &set->ids[packet_id & (set->room - 1)].chain;

	while (*link != 0 && set->ids[*link - 1].packet_id != packet_id)
		link = &set->ids[*link - 1].next;
	return link;
}

static inline ReceivedId *
find(const Received *set, uint16_t packet_id)
{
	uint32_t link = set->n > 0 ? *find_link(set, packet_id) : 0;

	return link != 0 ? &set->ids[link - 1] : NULL;
}

/* Makes entry `i` a copy of `id`. The chain that begins at its index stays. */
static void
place(Received *set, uint32_t i, ReceivedId id)
{
	uint32_t *chain = &set->ids[id.packet_id & (set->room - 1)].chain;

	id.chain = set->ids[i].chain;
	id.next = *chain;
	set->ids[i] = id;
	*chain = i + 1;
}

static void
resize(Received *set, uint32_t room)
{
	Received old = *set;

	set->ids = memset(block_new(room * sizeof(ReceivedId)), 0, room * sizeof(ReceivedId));
	set->room = room;
	for (uint32_t i = 0; i < old.n; i++)
		place(set, i, old.ids[i]);
	received_clear(&old);
}

bool
received_has(const Received *set, uint16_t packet_id)
{
	return find(set, packet_id) != NULL;
}

void
received_rewind(Received *set)
{
	for (uint32_t i = 0; i < set->n; i++)
		set->ids[i].is_current = false;
	set->n_current = 0;
}

void
received_add(Received *set, uint16_t packet_id, uint32_t digest)
{
	ReceivedId *known = find(set, packet_id);

	if (known != NULL) {
		set->n_current += !known->is_current;
		known->is_current = true;
		known->digest = digest != 0 ? digest : known->digest;
		return;
	}
	if (set->n == set->room)
		resize(set, MAX(2 * set->room, ROOM_LEAST));
	place(set, set->n++,
	      (ReceivedId){.digest = digest, .packet_id = packet_id, .is_current = true});
	set->n_current++;
}

/* Takes the entry out of its chain, and returns its index. */
static uint32_t
unlink_entry(Received *set, uint32_t *link)
{
	uint32_t i = *link - 1;

	*link = set->ids[i].next;
	return i;
}

bool
received_remove(Received *set, uint16_t packet_id)
{
	uint32_t *link = set->n > 0 ? find_link(set, packet_id) : NULL;

	if (link == NULL || *link == 0)
		return false;

	uint32_t gap = unlink_entry(set, link);

	set->n_current -= set->ids[gap].is_current;
	if (gap != --set->n)
		place(set, gap,
		      set->ids[unlink_entry(set, find_link(set, set->ids[set->n].packet_id))]);
	if (set->n == 0)
		received_clear(set);
	else if (set->room > ROOM_LEAST && set->n <= set->room / 4)
		resize(set, set->room / 2);
	return true;
}

GArray *
received_remove_earlier(Received *set)
{
	GArray *earlier = g_array_new(FALSE, FALSE, sizeof(uint16_t));

	for (uint32_t i = 0; i < set->n; i++)
		if (!set->ids[i].is_current)
			g_array_append_val(earlier, set->ids[i].packet_id);
	for (guint i = 0; i < earlier->len; i++)
		received_remove(set, g_array_index(earlier, uint16_t, i));
	return earlier;
}

uint32_t
received_get_digest(const Received *set, uint16_t packet_id)
{
	const ReceivedId *id = find(set, packet_id);

	return id != NULL ? id->digest : 0;
}

bool
received_is_other(const Received *set, uint16_t packet_id, uint32_t digest)
{
	const ReceivedId *id = digest != 0 ? find(set, packet_id) : NULL;

	return id != NULL && !id->is_current && id->digest != 0 && id->digest != digest;
}

void
received_clear(Received *set)
{
	block_free(set->ids, set->room * sizeof(ReceivedId));
	*set = (Received){0};
}
