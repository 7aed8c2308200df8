/* SPDX-License-Identifier: Apache-2.0 */
/* copy.c - a copy of another node's journal, and how units are packed for it */
#include "journal/copy.h"

#include "base/clock.h"
#include "journal/records.h"

#include <internal/replicas.h>

/* The size in front of each unit, little endian. */
#define HEAD_BYTES sizeof(uint32_t)

/* Each packed unit has about as much, so that nobody needs much memory for one. */
#define UNIT_BYTES (256 * 1024)

/* The name of the round that a packed copy seems to be. */
#define PACKED_ROUND 1

struct VmqJournalCopy {
	Image           *image;
	Buf              rest; /* the beginning of a unit */
	bool             is_finished;
	VmqJournalExtent extent; /* copy_set_extent() */
};

void
copy_pack_unit(GByteArray *out, VmqBytes unit)
{
	uint32_t size = GUINT32_TO_LE((uint32_t) unit.size);

	g_byte_array_append(out, (const uint8_t *) &size, sizeof(size));
	g_byte_array_append(out, unit.data, (guint) unit.size);
}

/* The records that begin and end a round are the first ones of their units. */
bool
vmq_journal_begins_round(VmqBytes unit)
{
	return unit.size >= 2 && unit.data[1] == RECORD_ROUND;
}

bool
vmq_journal_ends_round(VmqBytes unit)
{
	return unit.size >= 2 && unit.data[1] == RECORD_ROUND_END;
}

bool
vmq_journal_begins_anew(VmqBytes unit)
{
	Record record;

	return unit.size >= 2 && unit.data[1] == RECORD_START &&
	       record_decode(&(VmqBytes){unit.data + 1, unit.size - 1}, &record) &&
	       (record.flags & RECORD_COPY) != 0;
}

/* From the last unit of vmq_journal_copy_pack(). */
static void
unpack_extent(VmqJournalExtent *extent, VmqBytes records)
{
	uint64_t names[3];
	unsigned n = 0;
	Record   record;

	while (n < G_N_ELEMENTS(names) && records.size > 0 && record_decode(&records, &record))
		if (record.type == RECORD_ROUND)
			names[n++] = record.message;
	if (n == G_N_ELEMENTS(names))
		*extent = (VmqJournalExtent){names[0], names[1], .has_ended = true};
}

/* Each start writes a unit before it is known whether the broker may go on with this journal. */
void
vmq_journal_extend(VmqJournalExtent *extent, VmqBytes unit)
{
	Record record;

	if (vmq_journal_begins_round(unit) &&
	    record_decode(&(VmqBytes){unit.data + 1, unit.size - 1}, &record))
		*extent = (VmqJournalExtent){.round = record.message};
	else if (unit.size >= 2 && unit.data[1] == RECORD_START)
		extent->has_ended = true;
	else if (extent->round == PACKED_ROUND && vmq_journal_ends_round(unit))
		unpack_extent(extent, (VmqBytes){unit.data + 1, unit.size - 1});
	extent->n_units += extent->round != 0 && !extent->has_ended;
}

/* A watermark says nothing about one that an earlier writer has left. Each writer begins a round. */
void
vmq_journal_measure(VmqJournalExtent *extent, VmqWatermarks *marks, VmqBytes unit)
{
	vmq_journal_extend(extent, unit);
	if (unit.size != 1 || extent->round == 0 || extent->has_ended)
		return;
	if (marks->last.round == extent->round)
		marks->acknowledged = marks->last;
	marks->last = *extent;
}

/* Takes a whole unit from the start; false if there is none. */
static bool
take_unit(VmqBytes *bytes, VmqBytes *unit)
{
	uint32_t size;

	if (bytes->size < HEAD_BYTES)
		return false;
	memcpy(&size, bytes->data, sizeof(size));
	size = GUINT32_FROM_LE(size);
	if (bytes->size - HEAD_BYTES < size)
		return false;
	*unit = (VmqBytes){bytes->data + HEAD_BYTES, size};
	*bytes = (VmqBytes){unit->data + size, bytes->size - HEAD_BYTES - size};
	return true;
}

/* Applies all whole units, and removes them from `bytes`. */
static bool
apply(Image *image, VmqBytes *bytes)
{
	VmqBytes unit;

	while (take_unit(bytes, &unit))
		if (!image_apply(image, unit))
			return false;
	return true;
}

bool
vmq_journal_copy_add(VmqJournalCopy *copy, VmqBytes units)
{
	VmqBytes rest = units;

	if (copy->is_finished)
		return false;
	if (buf_size(&copy->rest) > 0) {
		buf_append_bytes(&copy->rest, units);
		rest = buf_bytes(&copy->rest);
	}

	size_t before = rest.size;

	if (!apply(copy->image, &rest))
		return false;
	if (buf_size(&copy->rest) > 0)
		buf_consume(&copy->rest, before - rest.size);
	else
		buf_append_bytes(&copy->rest, rest);
	if (buf_size(&copy->rest) == 0)
		buf_free(&copy->rest);
	return true;
}

bool
vmq_journal_copy_add_unit(VmqJournalCopy *copy, VmqBytes unit)
{
	return image_apply(copy->image, unit);
}

bool
vmq_journal_copy_is_complete(const VmqJournalCopy *copy)
{
	return copy->image->is_complete;
}

uint64_t
vmq_journal_copy_get_version(const VmqJournalCopy *copy)
{
	return copy->image->last_round;
}

void
vmq_journal_copy_set_age(VmqJournalCopy *copy, uint64_t age_ms)
{
	image_set_age(copy->image, clock_wall_ms(), age_ms);
}

unsigned
vmq_journal_format_read(void)
{
	return RECORD_VERSION_READ;
}

unsigned
vmq_journal_format_written(void)
{
	return RECORD_VERSION;
}

unsigned
vmq_journal_copy_get_format(const VmqJournalCopy *copy)
{
	return copy->image->version;
}

unsigned
vmq_journal_copy_count_sessions(const VmqJournalCopy *copy)
{
	GHashTableIter iter;
	gpointer       session;
	unsigned       n = 0;

	g_hash_table_iter_init(&iter, copy->image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		n += !((const ImageSession *) session)->is_sink &&
		     ((const ImageSession *) session)->move == NULL;
	return n;
}

void
vmq_journal_copy_foreach_session(const VmqJournalCopy *copy,
                                 void (*func)(const char *client_id, const char *mount, void *data),
                                 void *data)
{
	GHashTableIter iter;
	gpointer       key;

	g_hash_table_iter_init(&iter, copy->image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		const ImageSession *session = key;

		if (!session->is_sink)
			func(session->client_id, session->mount, data);
	}
}

VmqJournalCopy *
vmq_journal_copy_new(void)
{
	return copy_new_for(image_new());
}

VmqJournalCopy *
vmq_journal_copy_new_empty(void)
{
	VmqJournalCopy *copy = vmq_journal_copy_new();

	copy->image->is_complete = true;
	copy->image->last_round = copy->image->newest = clock_stamp_new();
	return copy;
}

VmqJournalCopy *
copy_new_for(Image *image)
{
	VmqJournalCopy *copy = g_new0(VmqJournalCopy, 1);

	copy->image = image;
	return copy;
}

VmqJournalCopy *
copy_set_extent(VmqJournalCopy *copy, VmqJournalExtent extent)
{
	copy->extent = extent;
	return copy;
}

Image *
copy_take_image(VmqJournalCopy *copy)
{
	Image *image = copy->image;

	buf_free(&copy->rest);
	g_free(copy);
	return image;
}

void
vmq_journal_copy_free(VmqJournalCopy *copy)
{
	if (copy != NULL)
		image_free(copy_take_image(copy));
}

/* ---- packing ---- */

typedef struct {
	VmqUnitFunc func;
	void       *data;
	Buf         unit;
	uint8_t     version;
} Packer;

static void
end_unit(Packer *packer)
{
	uint32_t size = GUINT32_TO_LE((uint32_t) buf_size(&packer->unit));

	packer->func((VmqBytes){(const uint8_t *) &size, sizeof(size)}, packer->data);
	packer->func(buf_bytes(&packer->unit), packer->data);
	buf_clear(&packer->unit);
}

static void
pack_record(const Record *record, void *data)
{
	Packer *packer = data;

	if (buf_size(&packer->unit) == 0)
		buf_append_u8(&packer->unit, packer->version);
	record_encode(&packer->unit, record);
	if (buf_size(&packer->unit) >= UNIT_BYTES)
		end_unit(packer);
}

static void
pack_empty_round(Packer *packer, uint64_t name)
{
	pack_record(&(Record){.type = RECORD_ROUND, .message = name}, packer);
	pack_record(&(Record){.type = RECORD_ROUND_END}, packer);
}

/*
 * This looks like a round. Its name is low, because retained messages with lower ones would be
 * ignored. The highest name that the node has used follows at the end, in an empty round. That
 * lies inside the unit which ends the first one, so that nobody drops the first one for it.
 * Two more before it are named by the numbers of the extent, so that every version can read them.
 */
void
vmq_journal_copy_pack_parts(VmqJournalCopy *copy, VmqUnitFunc func, void *data)
{
	Packer packer = {.func = func, .data = data, .version = copy->image->version};

	if (!copy->is_finished)
		image_finish(copy->image);
	copy->is_finished = true;
	pack_record(&(Record){.type = RECORD_ROUND, .message = PACKED_ROUND}, &packer);
	records_foreach(copy->image, pack_record, &packer);
	if (copy->image->clock.state == IMAGE_CLOCK_KNOWN)
		pack_record(&(Record){.type = RECORD_CLOCK,
		                      .time_ms = copy->image->clock.wall_ms,
		                      .stamp = copy->image->clock.set_ms},
		            &packer);
	if (buf_size(&packer.unit) > 0)
		end_unit(&packer);
	pack_record(&(Record){.type = RECORD_ROUND_END}, &packer);
	if (copy->extent.round != 0) {
		pack_empty_round(&packer, copy->extent.round);
		pack_empty_round(&packer, copy->extent.n_units);
	}
	pack_empty_round(&packer, copy->image->newest);
	end_unit(&packer);
	buf_free(&packer.unit);
}

static void
append_part(VmqBytes part, void *out)
{
	g_byte_array_append(out, part.data, (guint) part.size);
}

GBytes *
vmq_journal_copy_pack(VmqJournalCopy *copy)
{
	GByteArray *out = g_byte_array_new();

	vmq_journal_copy_pack_parts(copy, append_part, out);
	return g_byte_array_free_to_bytes(out);
}
