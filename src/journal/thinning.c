/* SPDX-License-Identifier: Apache-2.0 */
/* thinning.c - keeps retained messages from the disk that were replaced before they were written */
#include "journal/thinning.h"

#include "journal/record.h"

#include <vibemq/hash.h>

/* Without the version. */
static VmqBytes
get_records(const Buf *unit)
{
	VmqBytes all = buf_bytes(unit);

	g_assert(all.data != NULL && all.size > 0);
	return (VmqBytes){all.data + 1, all.size - 1};
}

static bool
take_record(VmqBytes *rest, Record *record)
{
	if (rest->size == 0)
		return false;
	if (!record_decode(rest, record))
		g_assert_not_reached();
	return true;
}

/* Lazy units also have the messages of exports. */
static bool
is_retained(const Record *record)
{
	return record->type == RECORD_MESSAGE && record->flags & RECORD_RETAIN;
}

/* Workers append their units in another order than they changed the store, so the stamps decide. */
static void
note_stamps(GHashTable *latest, const Buf *unit)
{
	Record record;

	for (VmqBytes rest = get_records(unit); take_record(&rest, &record);) {
		if (!is_retained(&record))
			continue;

		g_autofree char *topic = record_dup(record.topic);
		uint64_t        *stamp = g_hash_table_lookup(latest, topic);

		if (stamp != NULL)
			*stamp = MAX(*stamp, record.stamp);
		else
			g_hash_table_insert(latest, g_steal_pointer(&topic),
			                    g_memdup2(&record.stamp, sizeof(record.stamp)));
	}
}

static bool
is_replaced(GHashTable *latest, const Record *message)
{
	g_autofree char *topic = record_dup(message->topic);
	const uint64_t  *stamp = g_hash_table_lookup(latest, topic);

	return message->stamp < *stamp;
}

static void
thin_out_unit(GHashTable *latest, Buf *unit)
{
	Buf      kept = {0};
	uint64_t replaced = 0; /* the name of a message; its RETAINED comes before the next one */
	bool     has_message = false;
	Record   record;

	buf_append_u8(&kept, RECORD_VERSION);
	for (VmqBytes rest = get_records(unit), before = rest; take_record(&rest, &record);
	     before = rest) {
		if (is_retained(&record) && is_replaced(latest, &record))
			replaced = record.message;
		if (replaced != 0 && record.message == replaced)
			continue;
		has_message |= record.type != RECORD_CLOCK;
		buf_append(&kept, before.data, before.size - rest.size);
	}
	if (!has_message)
		buf_free(&kept);
	buf_free(unit);
	*unit = kept;
}

void
thin_out_units(Buf *units, size_t n)
{
	g_autoptr(GHashTable) latest =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);

	for (size_t i = 0; i < n; i++)
		note_stamps(latest, &units[i]);
	for (size_t i = 0; i < n; i++)
		thin_out_unit(latest, &units[i]);
}
