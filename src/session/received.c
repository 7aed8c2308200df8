/* SPDX-License-Identifier: Apache-2.0 */
/* received.c - the packet identifiers of QoS 2 messages that a client has not yet released */
#include "session/received.h"

/* Returns whether the identifier is there, and if so, whether it came on the current connection. */
static bool
find(const Received *set, uint16_t packet_id, bool *is_current)
{
	gpointer connection;

	if (set->ids == NULL ||
	    !g_hash_table_lookup_extended(set->ids, GUINT_TO_POINTER(packet_id), NULL, &connection))
		return false;
	*is_current = GPOINTER_TO_UINT(connection) == set->connection;
	return true;
}

bool
received_has(const Received *set, uint16_t packet_id)
{
	bool is_current;

	return find(set, packet_id, &is_current);
}

void
received_rewind(Received *set)
{
	set->connection++;
	set->n_current = 0;
}

void
received_add(Received *set, uint16_t packet_id)
{
	bool is_current = false;

	set->n += !find(set, packet_id, &is_current);
	set->n_current += !is_current;
	if (set->ids == NULL)
		set->ids = g_hash_table_new(NULL, NULL);
	g_hash_table_insert(set->ids, GUINT_TO_POINTER(packet_id),
	                    GUINT_TO_POINTER(set->connection));
}

bool
received_remove(Received *set, uint16_t packet_id)
{
	bool is_current;

	if (!find(set, packet_id, &is_current))
		return false;
	set->n--;
	set->n_current -= is_current;
	if (set->n == 0) {
		g_clear_pointer(&set->ids, g_hash_table_unref);
		g_clear_pointer(&set->digests, g_hash_table_unref);
		return true;
	}
	g_hash_table_remove(set->ids, GUINT_TO_POINTER(packet_id));
	if (set->digests != NULL)
		g_hash_table_remove(set->digests, GUINT_TO_POINTER(packet_id));
	return true;
}

GArray *
received_remove_earlier(Received *set)
{
	GArray        *earlier = g_array_new(FALSE, FALSE, sizeof(uint16_t));
	GHashTableIter iter;
	gpointer       key, connection;

	if (set->ids == NULL)
		return earlier;
	g_hash_table_iter_init(&iter, set->ids);
	while (g_hash_table_iter_next(&iter, &key, &connection)) {
		uint16_t packet_id = (uint16_t) GPOINTER_TO_UINT(key);

		if (GPOINTER_TO_UINT(connection) != set->connection)
			g_array_append_val(earlier, packet_id);
	}
	for (guint i = 0; i < earlier->len; i++)
		received_remove(set, g_array_index(earlier, uint16_t, i));
	return earlier;
}

void
received_set_digest(Received *set, uint16_t packet_id, uint32_t digest)
{
	if (digest == 0)
		return;
	if (set->digests == NULL)
		set->digests = g_hash_table_new(NULL, NULL);
	g_hash_table_insert(set->digests, GUINT_TO_POINTER(packet_id), GUINT_TO_POINTER(digest));
}

uint32_t
received_get_digest(const Received *set, uint16_t packet_id)
{
	if (set->digests == NULL)
		return 0;
	return GPOINTER_TO_UINT(g_hash_table_lookup(set->digests, GUINT_TO_POINTER(packet_id)));
}

void
received_restore(Received *set, uint16_t packet_id, uint32_t digest)
{
	received_add(set, packet_id);
	received_set_digest(set, packet_id, digest);
}

bool
received_is_other(const Received *set, uint16_t packet_id, uint32_t digest)
{
	bool is_current;

	if (digest == 0 || set->digests == NULL || !find(set, packet_id, &is_current) || is_current)
		return false;

	uint32_t known = received_get_digest(set, packet_id);

	return known != 0 && known != digest;
}

void
received_clear(Received *set)
{
	g_clear_pointer(&set->ids, g_hash_table_unref);
	g_clear_pointer(&set->digests, g_hash_table_unref);
	*set = (Received){0};
}
