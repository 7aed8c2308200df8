/* SPDX-License-Identifier: Apache-2.0 */
/* catalog.c - a node's state in its cluster, and the list of the replicas that it must have */
#include "catalog.h"

#include "crc32c.h"

#define MAGIC          "VMC"
#define FORMAT_VERSION '1'

#define CRC_AT      4
#define SIZE_AT     8
#define SEQUENCE_AT 16
#define BODY_AT     24
#define HEAD_BYTES  48
#define ENTRY_BYTES 32

/* A new slot has this size, which is enough for hundreds of nodes. It grows if it has to. */
#define SLOT_BYTES (UINT64_C(128) * 1024)
#define MOST_BYTES (UINT64_C(16) * 1024 * 1024)

static const char *const slot_names[] = {"state.0", "state.1"};

void
catalog_init(Catalog *catalog)
{
	*catalog = (Catalog){.entries = g_array_new(FALSE, FALSE, sizeof(CatalogEntry))};
}

void
catalog_clear(Catalog *catalog)
{
	g_clear_pointer(&catalog->state, g_bytes_unref);
	g_clear_pointer(&catalog->entries, g_array_unref);
}

static uint32_t
get_checksum(const uint8_t *bytes, size_t size)
{
	return GUINT32_TO_LE(crc32c(crc32c(0, bytes, CRC_AT), bytes + SIZE_AT, size - SIZE_AT));
}

/* ---- writing ---- */

static void
put(GByteArray *out, uint64_t number)
{
	number = GUINT64_TO_LE(number);
	g_byte_array_append(out, (const uint8_t *) &number, sizeof(number));
}

static GByteArray *
encode(const Catalog *catalog)
{
	const uint8_t  head[SIZE_AT] = {MAGIC[0], MAGIC[1], MAGIC[2], FORMAT_VERSION};
	GByteArray    *out = g_byte_array_append(g_byte_array_new(), head, sizeof(head));
	size_t         n_state = 0;
	const uint8_t *state = catalog->state ? g_bytes_get_data(catalog->state, &n_state) : NULL;

	put(out, HEAD_BYTES + (uint64_t) catalog->entries->len * ENTRY_BYTES + n_state);
	put(out, catalog->sequence);
	put(out, catalog->own);
	put(out, catalog->entries->len);
	put(out, catalog->state != NULL);
	for (unsigned i = 0; i < catalog->entries->len; i++) {
		const CatalogEntry *entry = &g_array_index(catalog->entries, CatalogEntry, i);

		put(out, entry->journal);
		put(out, entry->number);
		put(out, entry->next_unit);
		put(out, entry->is_aside);
	}
	if (n_state > 0)
		g_byte_array_append(out, state, (guint) n_state);

	uint32_t crc = get_checksum(out->data, out->len);

	memcpy(out->data + CRC_AT, &crc, sizeof(crc));
	return out;
}

/* NULL without an error: it is missing. */
static DiskFile *
open_slot(Disk *disk, unsigned slot, GError **error)
{
	GError   *problem = NULL;
	DiskFile *file = disk->open(disk, slot_names[slot], false, &problem);

	if (g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOENT))
		g_error_free(problem);
	else if (problem != NULL)
		g_propagate_error(error, problem);
	return file;
}

static bool
write_slot(Catalog *catalog, Disk *disk, GError **error)
{
	GError   *problem = NULL;
	DiskFile *file = open_slot(disk, catalog->slot, &problem);
	uint64_t  size;

	if (file == NULL && problem == NULL)
		file = disk->open(disk, slot_names[catalog->slot], true, &problem);
	if (file == NULL) {
		g_propagate_error(error, problem);
		return false;
	}
	catalog->sequence++;

	g_autoptr(GByteArray) bytes = encode(catalog);
	bool is_written = disk->get_size(file, &size, error) &&
	                  (size > 0 || disk->allocate(file, SLOT_BYTES, error)) &&
	                  disk->write(file, 0, bytes->data, bytes->len, error) &&
	                  disk->sync(file, error) && disk->sync_names(disk, error);

	disk->close(file);
	return is_written;
}

bool
catalog_write(Catalog *catalog, Disk *disk, GError **error)
{
	if (catalog->state != NULL && g_bytes_get_size(catalog->state) > MOST_BYTES / 2) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "it is too large");
		return false;
	}
	if (!write_slot(catalog, disk, error))
		return false;
	catalog->slot = !catalog->slot;
	return write_slot(catalog, disk, error);
}

/* ---- reading ---- */

typedef struct {
	bool     exists;
	uint8_t *bytes; /* NULL: it is missing, torn or damaged */
	uint64_t size, sequence;
} Slot;

static void
slot_clear(Slot *slot)
{
	g_clear_pointer(&slot->bytes, g_free);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Slot, slot_clear)

static uint64_t
get(const uint8_t *bytes, size_t at)
{
	uint64_t number;

	memcpy(&number, bytes + at, sizeof(number));
	return GUINT64_FROM_LE(number);
}

/* Reads the bytes that the head claims. The slot gets them if their checksum is right. */
static bool
read_checked(Disk *disk, DiskFile *file, Slot *slot, GError **error)
{
	uint8_t  head[HEAD_BYTES];
	uint64_t most;

	if (!disk->get_size(file, &most, error))
		return false;
	if (most < HEAD_BYTES)
		return true;
	if (!disk->read(file, 0, head, sizeof(head), error))
		return false;
	slot->size = get(head, SIZE_AT);
	if (memcmp(head, MAGIC, strlen(MAGIC)) != 0 || slot->size < HEAD_BYTES ||
	    slot->size > MIN(most, MOST_BYTES))
		return true;

	g_autofree uint8_t *bytes = g_malloc(slot->size);

	if (!disk->read(file, 0, bytes, slot->size, error))
		return false;

	uint32_t crc = get_checksum(bytes, slot->size);

	if (memcmp(bytes + CRC_AT, &crc, sizeof(crc)) == 0)
		slot->bytes = g_steal_pointer(&bytes);
	return true;
}

static bool
read_slot(Disk *disk, unsigned number, Slot *slot, GError **error)
{
	GError   *problem = NULL;
	DiskFile *file = open_slot(disk, number, &problem);

	slot->exists = file != NULL;
	if (file != NULL) {
		if (!read_checked(disk, file, slot, &problem) &&
		    g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_IO))
			g_clear_error(&problem); /* like a wrong checksum */
		disk->close(file);
	}
	if (slot->bytes != NULL && slot->bytes[strlen(MAGIC)] != FORMAT_VERSION)
		g_set_error(
			&problem, G_FILE_ERROR, G_FILE_ERROR_INVAL,
			"%s was written by a later version of vibemqd, which is needed to read it",
			slot_names[number]);
	if (problem != NULL) {
		g_propagate_error(error, problem);
		return false;
	}
	if (slot->bytes != NULL &&
	    get(slot->bytes, BODY_AT + 8) > (slot->size - HEAD_BYTES) / ENTRY_BYTES)
		slot_clear(slot);
	slot->sequence = slot->bytes != NULL ? get(slot->bytes, SEQUENCE_AT) : 0;
	return true;
}

static void
decode(Catalog *catalog, const Slot *slot)
{
	const uint8_t *bytes = slot->bytes;
	size_t         at = HEAD_BYTES;

	catalog->sequence = slot->sequence;
	catalog->own = get(bytes, BODY_AT);
	for (uint64_t n = get(bytes, BODY_AT + 8); n > 0; n--, at += ENTRY_BYTES) {
		CatalogEntry entry = {get(bytes, at), get(bytes, at + 8), get(bytes, at + 16),
		                      get(bytes, at + 24)};

		g_array_append_val(catalog->entries, entry);
	}
	if (get(bytes, BODY_AT + 16) != 0)
		catalog->state = g_bytes_new(bytes + at, slot->size - at);
}

static bool
say_the_same(const Slot *a, const Slot *b)
{
	return a->bytes != NULL && b->bytes != NULL && a->size == b->size &&
	       memcmp(a->bytes + BODY_AT, b->bytes + BODY_AT, a->size - BODY_AT) == 0;
}

/*
 * Slot 1 is created when slot 0 is safe. If the two differ, the later one may be only in the memory of
 * the kernel, or would be undone by damage.
 */
bool
catalog_read(Catalog *catalog, Disk *disk, GError **error)
{
	g_auto(Slot) zero = {0};
	g_auto(Slot) one = {0};

	if (!read_slot(disk, 0, &zero, error) || !read_slot(disk, 1, &one, error))
		return false;
	if (zero.bytes == NULL && one.bytes == NULL) {
		if (one.exists)
			g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO,
			            "neither %s nor %s can be read", slot_names[0], slot_names[1]);
		return !one.exists;
	}

	bool is_one_later = zero.bytes == NULL || one.sequence > zero.sequence;

	decode(catalog, is_one_later ? &one : &zero);
	catalog->slot = zero.bytes != NULL && (one.bytes == NULL || is_one_later);
	return say_the_same(&zero, &one) || catalog_write(catalog, disk, error);
}
