/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replica_filter.c - reads a replica without the messages that a failover to this node does not need
 *
 * The first pass makes an image without any content, which tells what sessions and sinks still wait for. The
 * second pass leaves the other messages out, unless they are retained and this node lacks them.
 */
#include "base/clock.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "journal/copy.h"

#include <internal/replicas.h>
#include <vibemq/hash.h>

typedef struct {
	Image      *image;
	bool        is_malformed;
	uint64_t    newest;      /* the highest name or stamp of a message */
	GHashTable *will_topics; /* a set */
	GHashTable *retained;    /* the set of the names of retained messages that pass */
	Buf         unit;        /* what has passed of the present one */
	VmqUnitFunc func;
	void       *data;
} Filter;

/* What cannot be decoded passes, so that its reader reports it. */
static VmqBytes
filter_unit(Filter *filter, VmqBytes unit, bool (*passes)(Filter *filter, const Record *record))
{
	if (unit.size == 0)
		return unit;
	buf_clear(&filter->unit);
	buf_append_u8(&filter->unit, unit.data[0]); /* the version */
	for (VmqBytes rest = {unit.data + 1, unit.size - 1}; rest.size > 0;) {
		VmqBytes before = rest;
		Record   record;

		if (!record_decode(&rest, &record))
			return unit;
		if (passes(filter, &record))
			buf_append(&filter->unit, before.data, before.size - rest.size);
	}
	return buf_bytes(&filter->unit);
}

/* ---- the first pass ---- */

static bool
is_no_content(Filter *filter, const Record *record)
{
	if (record->type == RECORD_MESSAGE)
		filter->newest = MAX(filter->newest, MAX(record->message, record->stamp));
	return record->type != RECORD_MESSAGE && record->type != RECORD_RETAINED;
}

static void
on_first_pass(VmqBytes unit, void *data)
{
	Filter *filter = data;

	filter->is_malformed |=
		!image_apply(filter->image, filter_unit(filter, unit, is_no_content));
}

/* The stamp of a retained will depends on the message that it replaces. */
static void
collect_will_topics(Filter *filter)
{
	GHashTableIter iter;
	gpointer       session;

	g_hash_table_iter_init(&iter, filter->image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL)) {
		const ImageRecord *will = ((const ImageSession *) session)->will;

		if (will != NULL)
			g_hash_table_add(filter->will_topics, record_dup(image_read(will).topic));
	}
}

/* ---- the second pass ---- */

/* Whether this node's journal has that retained message, or a later one. */
static bool
is_retained_here(const Record *message)
{
	g_autoptr(VmqMsg) own = retained_find(core.retained, message->topic);

	if (own == NULL || durable_is_deferred(own) || stall_get() != STALL_NONE)
		return false;
	if (own->stamp != message->stamp)
		return own->stamp > message->stamp;
	/* Only the tombstone is left of a message that has expired. */
	if (message->time_ms != 0 && msg_is_expired(own, clock_monotonic_ms()))
		return true;
	return own->payload_size == message->payload.size &&
	       (own->payload_size == 0 ||
	        memcmp(msg_payload(own).data, message->payload.data, own->payload_size) == 0);
}

static bool
must_be_retained(const Filter *filter, const Record *message)
{
	if (!(message->flags & RECORD_RETAIN) || message->topic.size == 0)
		return false;

	g_autofree char *topic = record_dup(message->topic);

	return g_hash_table_contains(filter->will_topics, topic) || !is_retained_here(message);
}

static bool
is_needed(Filter *filter, const Record *record)
{
	if (record->type == RECORD_RETAINED)
		return g_hash_table_contains(filter->retained, &record->message);
	if (record->type != RECORD_MESSAGE)
		return true;
	if (must_be_retained(filter, record)) {
		g_hash_table_add(filter->retained, g_memdup2(&record->message, sizeof(uint64_t)));
		return true;
	}
	/* The newest one tells how far the clock of the dead node had come. */
	return MAX(record->message, record->stamp) == filter->newest ||
	       g_hash_table_contains(filter->image->messages,
	                             &(ImageMessage){.name = record->message});
}

static void
on_second_pass(VmqBytes unit, void *data)
{
	Filter *filter = data;

	if (!filter->is_malformed)
		unit = filter_unit(filter, unit, is_needed);
	if (filter->is_malformed || unit.size > 1)
		filter->func(unit, filter->data);
}

static guint
hash_name(gconstpointer name)
{
	return (guint) hash_bytes((VmqBytes){name, sizeof(uint64_t)});
}

bool
vmq_replica_read_needed(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func, void *data,
                        GError **error)
{
	Filter filter = {.image = image_new_for_start(),
	                 .will_topics =
	                         g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL),
	                 .retained = g_hash_table_new_full(hash_name, g_int64_equal, g_free, NULL),
	                 .func = func,
	                 .data = data};
	bool   is_read = ops->read(handle, on_first_pass, &filter, error);

	collect_will_topics(&filter);
	is_read = is_read && ops->read(handle, on_second_pass, &filter, error);
	image_free(filter.image);
	g_hash_table_unref(filter.will_topics);
	g_hash_table_unref(filter.retained);
	buf_free(&filter.unit);
	return is_read;
}

/* ---- a damaged replica ---- */

typedef struct {
	Image      *image;
	unsigned    n_parts;
	VmqUnitFunc func;
	void       *data;
} Salvage;

static void
on_readable_unit(VmqBytes unit, void *data)
{
	image_apply(((Salvage *) data)->image, unit);
}

static bool
read_despite_damage(const VmqReplicasOps *ops, void *handle, Salvage *salvage, GError **error)
{
	g_autoptr(GError) problem = NULL;

	if (ops->read(handle, on_readable_unit, salvage, &problem) ||
	    g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_IO))
		return true;
	g_propagate_error(error, g_steal_pointer(&problem));
	return false;
}

/* The parts alternate between the size of a unit and the unit. */
static void
on_packed_part(VmqBytes part, void *data)
{
	Salvage *salvage = data;

	if (salvage->n_parts++ % 2 == 1)
		salvage->func(part, salvage->data);
}

bool
vmq_replica_salvage(const VmqReplicasOps *ops, void *handle, VmqUnitFunc func, void *data,
                    GError **error)
{
	Salvage salvage = {.image = image_new(), .func = func, .data = data};
	bool    is_read = read_despite_damage(ops, handle, &salvage, error);

	if (is_read && image_start_again(&salvage.image))
		is_read = read_despite_damage(ops, handle, &salvage, error);

	VmqJournalCopy *copy = copy_new_for(salvage.image);

	if (is_read)
		vmq_journal_copy_pack_parts(copy, on_packed_part, &salvage);
	vmq_journal_copy_free(copy);
	return is_read;
}
