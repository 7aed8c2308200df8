/* SPDX-License-Identifier: Apache-2.0 */
/* window.c - the QoS 1 and 2 messages in flight to a client */
#include "session/window.h"

#include "base/blocks.h"
#include "core/common/core.h"

#include <vibemq/move.h>

#define ROOM_LEAST 8

typedef struct WindowIndex {
	GHashTable *positions; /* packet identifier -> first_position + index of the entry */
	uint64_t   *used; /* a bit for each identifier; NULL until a free one is hard to find */
} WindowIndex;

static void
index_free(WindowIndex *index)
{
	g_hash_table_unref(index->positions);
	g_free(index->used);
	g_free(index);
}

static void
index_remove(WindowIndex *index, uint16_t id)
{
	g_hash_table_remove(index->positions, GUINT_TO_POINTER(id));
	if (index->used != NULL)
		index->used[id / 64] &= ~(UINT64_C(1) << id % 64);
}

static InFlight *
at(const Window *window, uint32_t i)
{
	return &window->ring[(window->head + i) & (window->room - 1)];
}

static void
free_ring(Window *window)
{
	block_free(g_steal_pointer(&window->ring), window->room * sizeof(InFlight));
}

void
window_clear(Window *window)
{
	uint32_t i = 0;

	for (InFlight *flight; (flight = window_next(window, &i)) != NULL;)
		delivery_clear(&flight->delivery);
	vmq_counter_add(core.counters.in_flight, -(int64_t) window->n_in_flight);
	free_ring(window);
	g_clear_pointer(&window->index, index_free);
	*window = (Window){0};
}

/* ---- packet identifiers ---- */

static void
note_position(Window *window, uint32_t i)
{
	uint16_t id = at(window, i)->packet_id;

	g_hash_table_insert(window->index->positions, GUINT_TO_POINTER(id),
	                    GUINT_TO_POINTER(window->first_position + i));
	if (window->index->used != NULL)
		window->index->used[id / 64] |= UINT64_C(1) << id % 64;
}

static void
note_positions(Window *window)
{
	if (window->index == NULL) {
		window->index = g_new0(WindowIndex, 1);
		window->index->positions = g_hash_table_new(NULL, NULL);
	}
	for (uint32_t i = 0; i < window->n; i++)
		if (!at(window, i)->is_complete)
			note_position(window, i);
}

/*
 * Identifiers are given in ascending order. So the distance to the first identifier normally is the
 * index of the message. This fails when entries in between were removed, or when identifiers that
 * are still in use were skipped. From then on a hash table is used, until the window is empty.
 */
InFlight *
window_find(Window *window, uint16_t packet_id)
{
	gpointer position;

	if (window->n == 0)
		return NULL;

	uint16_t distance = (uint16_t) (packet_id - at(window, 0)->packet_id);

	if (distance < window->n && at(window, distance)->packet_id == packet_id &&
	    !at(window, distance)->is_complete)
		return at(window, distance);
	if (window->index == NULL)
		note_positions(window);
	if (!g_hash_table_lookup_extended(window->index->positions, GUINT_TO_POINTER(packet_id),
	                                  NULL, &position))
		return NULL;
	return at(window, GPOINTER_TO_UINT(position) - window->first_position);
}

typedef struct {
	uint16_t first, last;
} IdRange;

#define ALL_IDS ((IdRange){1, UINT16_MAX})

static _Atomic uint32_t own_ids = 1u << 16 | UINT16_MAX; /* the first and the last */

void
vmq_sessions_share_ids(unsigned index, unsigned n)
{
	g_assert(index < n && n <= UINT16_MAX);

	unsigned size = UINT16_MAX / n;

	own_ids = (index * size + 1) << 16 | (index + 1) * size;
}

/*
 * Goes on at the same place in another part, and not at its start, so that a session that returns to
 * a node does not get its recent identifiers again.
 */
static void
enter_range(Window *window, IdRange range)
{
	window->last_id =
		(uint16_t) (range.first - 1 + window->last_id % (range.last - range.first + 1));
	window->has_wrapped = true; /* the leap can pass the first identifier in flight */
}

/* One of its identifiers is free. */
static IdRange
choose_range(Window *window, uint8_t qos)
{
	if (qos < 2)
		return ALL_IDS;

	uint32_t both = own_ids;
	IdRange  own = {(uint16_t) (both >> 16), (uint16_t) both};

	if (window->n_in_flight + own.first > own.last)
		return ALL_IDS;
	if (window->last_id + 1 < own.first || window->last_id > own.last)
		enter_range(window, own);
	return own;
}

static uint16_t
after(Window *window, uint16_t id, IdRange range)
{
	if (id + 1 >= range.first && id < range.last)
		return id + 1;
	/* A leap can pass the first identifier in flight. */
	window->has_wrapped |= id < UINT16_MAX || range.first > 1;
	return range.first;
}

/*
 * The next identifier is free until identifiers reach the first one in flight again. From then on
 * each has to be looked up, until the window is empty.
 */
static bool
is_used(Window *window, uint16_t packet_id)
{
	if (window->n == 0)
		window->has_wrapped = false;
	else if (packet_id == at(window, 0)->packet_id)
		window->has_wrapped = true;
	return window->has_wrapped && window_find(window, packet_id) != NULL;
}

/* The most identifiers that are looked up one by one, before a map of all is made. */
#define LOOKUPS_MAX 64

/* The map is kept, because a client can make each new identifier the only one that is free. */
static const uint64_t *
need_used(Window *window)
{
	if (window->index == NULL)
		note_positions(window);
	if (window->index->used == NULL) {
		window->index->used = g_new0(uint64_t, (UINT16_MAX + 1) / 64);
		note_positions(window);
	}
	return window->index->used;
}

static uint16_t
next_id(Window *window, IdRange range)
{
	uint16_t id = after(window, window->last_id, range);

	for (unsigned n = 0; n < LOOKUPS_MAX; n++, id = after(window, id, range))
		if (!is_used(window, id))
			return id;

	const uint64_t *used = need_used(window);

	while (used[id / 64] >> id % 64 & 1)
		id = after(window, used[id / 64] == UINT64_MAX ? id | 63 : id, range);
	return id;
}

/* ---- adding and completing messages ---- */

/* Removes complete entries that wait behind an older one, and grows only if that is not enough. */
static G_GNUC_NO_INLINE void
make_room(Window *window)
{
	bool      is_enough = window->n_in_flight * 2 <= window->room;
	uint32_t  room = is_enough ? MAX(ROOM_LEAST, window->room) : window->room * 2;
	InFlight *ring = block_new(room * sizeof(InFlight));
	uint32_t  n = 0;

	for (uint32_t i = 0; i < window->n; i++)
		if (!at(window, i)->is_complete)
			ring[n++] = *at(window, i);
	free_ring(window);
	window->ring = ring;
	window->room = room;
	window->head = 0;
	window->n = n;
	window->first_unsent = 0;
	if (window->index != NULL)
		note_positions(window);
}

static inline InFlight *
add(Window *window, Delivery delivery, uint16_t packet_id)
{
	window->last_id = packet_id;
	if (window->n == window->room)
		make_room(window);

	InFlight *flight = at(window, window->n++);

	*flight = (InFlight){.delivery = delivery, .packet_id = window->last_id};
	if (window->index != NULL)
		note_position(window, window->n - 1);
	window->n_in_flight++;
	if (delivery.msg != NULL)
		window->bytes += delivery_bytes(&delivery);
	vmq_counter_add(core.counters.in_flight, 1);
	return flight;
}

InFlight *
window_add(Window *window, Delivery delivery)
{
	g_assert(window->n_in_flight < UINT16_MAX);
	return add(window, delivery, next_id(window, choose_range(window, delivery.qos)));
}

void
window_restore(Window *window, Delivery delivery, uint16_t packet_id)
{
	add(window, delivery, packet_id);
	window->has_wrapped = true; /* others may have been complete, so the order has gaps */
}

void
window_release_msg(Window *window, InFlight *flight)
{
	uint8_t qos = flight->delivery.qos;

	if (flight->delivery.msg != NULL)
		window->bytes -= delivery_bytes(&flight->delivery);
	delivery_clear(&flight->delivery);
	flight->delivery.qos = qos;
}

void
window_complete(Window *window, InFlight *flight)
{
	window_release_msg(window, flight);
	vmq_counter_add(core.counters.in_flight, -1);
	flight->is_complete = true;
	if (window->index != NULL)
		index_remove(window->index, flight->packet_id);
	window->n_in_flight--;
	window->n_sent -= flight->is_sent;
	window->n_quota -= flight->uses_quota;

	while (window->n > 0 && at(window, 0)->is_complete) {
		window->head = (window->head + 1) & (window->room - 1);
		window->first_position++;
		window->n--;
		window->first_unsent -= window->first_unsent > 0;
	}
	if (window->n == 0) {
		free_ring(window);
		g_clear_pointer(&window->index, index_free);
		window->room = window->head = 0;
	}
}

/* ---- a new connection ---- */

void
window_rewind(Window *window)
{
	for (uint32_t i = 0; i < window->n; i++)
		at(window, i)->is_sent = at(window, i)->uses_quota = false;
	window->n_sent = window->n_quota = window->first_unsent = 0;
}

void
window_mark_sent(Window *window, InFlight *flight)
{
	flight->is_sent = true;
	flight->is_unsent = false;
	flight->uses_quota = flight->delivery.msg != NULL;
	window->n_sent++;
	window->n_quota += flight->uses_quota;
}

void
window_mark_unsent(Window *window, InFlight *flight)
{
	window->n_sent -= flight->is_sent;
	window->n_quota -= flight->uses_quota;
	window->first_unsent = 0;
	flight->is_sent = flight->uses_quota = false;
}

InFlight *
window_next_unsent(Window *window)
{
	for (; !window_is_all_sent(window); window->first_unsent++) {
		InFlight *flight = at(window, window->first_unsent);

		if (!flight->is_complete && !flight->is_sent)
			return flight;
	}
	return NULL;
}

InFlight *
window_next(const Window *window, uint32_t *i)
{
	while (*i < window->n) {
		InFlight *flight = at(window, (*i)++);

		if (!flight->is_complete)
			return flight;
	}
	return NULL;
}
