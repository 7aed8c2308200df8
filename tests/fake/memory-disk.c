/* SPDX-License-Identifier: Apache-2.0 */
/* memory-disk.c - a disk in memory that fails like a real one */
#include "fake/memory-disk.h"

#define SECTOR_BYTES 512

typedef struct {
	Disk       disk;
	GRand     *random;
	GPtrArray *files; /* of DiskFile */
	uint64_t   n_free;
	FakeCalls  failing, lacking_space;
	unsigned   n_until_failure;
	unsigned   n_until_full; /* 0: never */
	bool       has_failed;
} FakeDisk;

struct DiskFile {
	FakeDisk   *fake;
	char       *name;
	bool        has_safe_name;
	GByteArray *cache, *content; /* of the same size */
	GByteArray *is_dirty;        /* a byte for each sector */
	uint64_t    bad_start, bad_end;
};

static void
free_file(void *data)
{
	DiskFile *file = data;

	g_free(file->name);
	g_byte_array_unref(file->cache);
	g_byte_array_unref(file->content);
	g_byte_array_unref(file->is_dirty);
	g_free(file);
}

static bool
chance(FakeDisk *fake, unsigned one_in)
{
	return g_rand_int_range(fake->random, 0, (gint32) one_in) == 0;
}

static bool
fail(GError **error, GFileError code)
{
	g_set_error(error, G_FILE_ERROR, (int) code, "the fake disk fails");
	return false;
}

static bool
works(FakeDisk *fake, FakeCalls call, GError **error)
{
	if (fake->n_until_full > 0 && --fake->n_until_full == 0)
		fake->n_free = 0;
	if (!fake->has_failed && (fake->failing & call) != 0 && fake->n_until_failure-- == 0)
		fake->has_failed = true;
	if (fake->lacking_space & call)
		return fail(error, G_FILE_ERROR_NOSPC);
	return !fake->has_failed || fail(error, G_FILE_ERROR_IO);
}

/* ---- files ---- */

static DiskFile *
find(FakeDisk *fake, const char *name)
{
	for (unsigned i = 0; i < fake->files->len; i++) {
		DiskFile *file = fake->files->pdata[i];

		if (strcmp(file->name, name) == 0)
			return file;
	}
	return NULL;
}

static DiskFile *
create(FakeDisk *fake, const char *name)
{
	DiskFile *file = g_new(DiskFile, 1);

	*file = (DiskFile){
		.fake = fake,
		.name = g_strdup(name),
		.cache = g_byte_array_new(),
		.content = g_byte_array_new(),
		.is_dirty = g_byte_array_new(),
	};
	g_ptr_array_add(fake->files, file);
	return file;
}

static void
set_length(GByteArray *array, unsigned size)
{
	unsigned before = array->len;

	g_byte_array_set_size(array, size);
	if (size > before)
		memset(array->data + before, 0, size - before);
}

static void
grow(DiskFile *file, unsigned size)
{
	set_length(file->cache, size);
	set_length(file->content, size);
	set_length(file->is_dirty, (size + SECTOR_BYTES - 1) / SECTOR_BYTES);
}

static unsigned
get_sector_size(const DiskFile *file, unsigned sector)
{
	return MIN(SECTOR_BYTES, file->cache->len - sector * SECTOR_BYTES);
}

static void
copy_sector(GByteArray *to, const GByteArray *from, unsigned sector, unsigned size)
{
	memcpy(to->data + sector * SECTOR_BYTES, from->data + sector * SECTOR_BYTES, size);
}

/* The first dirty sector from this one on, or the number of all. */
static unsigned
find_dirty(const DiskFile *file, unsigned from)
{
	const GByteArray *map = file->is_dirty;
	const uint8_t    *at =
		from < map->len ? memchr(map->data + from, true, map->len - from) : NULL;

	return at != NULL ? (unsigned) (at - map->data) : map->len;
}

/* ---- the functions of a disk ---- */

static GPtrArray *
on_list(Disk *disk, GError **error)
{
	FakeDisk  *fake = (FakeDisk *) disk;
	GPtrArray *names = g_ptr_array_new_with_free_func(g_free);

	(void) error;
	g_ptr_array_add(names, g_strdup("lock"));
	for (unsigned i = 0; i < fake->files->len; i++)
		g_ptr_array_add(names, g_strdup(((DiskFile *) fake->files->pdata[i])->name));
	return names;
}

static DiskFile *
on_open(Disk *disk, const char *name, bool is_new, GError **error)
{
	FakeDisk *fake = (FakeDisk *) disk;
	DiskFile *file = find(fake, name);

	if (!works(fake, FAKE_OPEN, error))
		return NULL;
	if (is_new == (file != NULL)) {
		fail(error, is_new ? G_FILE_ERROR_EXIST : G_FILE_ERROR_NOENT);
		return NULL;
	}
	return is_new ? create(fake, name) : file;
}

static void
on_close(DiskFile *file)
{
	(void) file;
}

static bool
on_get_size(DiskFile *file, uint64_t *size, GError **error)
{
	(void) error;
	*size = file->cache->len;
	return true;
}

static bool
on_allocate(DiskFile *file, uint64_t size, GError **error)
{
	FakeDisk *fake = file->fake;

	if (!works(fake, FAKE_WRITE, error))
		return false;
	if (size > fake->n_free)
		return fail(error, G_FILE_ERROR_NOSPC);
	fake->n_free -= size;
	grow(file, (unsigned) size);
	return true;
}

static bool
on_read(DiskFile *file, uint64_t offset, void *to, size_t size, GError **error)
{
	if (offset + size > file->cache->len)
		return fail(error, G_FILE_ERROR_INVAL);
	if (offset < file->bad_end && offset + size > file->bad_start)
		return fail(error, G_FILE_ERROR_IO);
	if (size > 0)
		memcpy(to, file->cache->data + offset, size);
	return true;
}

/* If it fails, some of the bytes are written. */
static bool
on_write(DiskFile *file, uint64_t offset, const void *from, size_t size, GError **error)
{
	FakeDisk *fake = file->fake;
	bool      is_off = fake->has_failed, is_written = works(fake, FAKE_WRITE, error);
	uint64_t  end = offset + size;

	if (is_off)
		return false;
	if (is_written && end > file->cache->len && end - file->cache->len > fake->n_free)
		return fail(error, G_FILE_ERROR_NOSPC);
	if (!is_written)
		size = (size_t) g_rand_int_range(fake->random, 0, (gint32) size + 1);
	if (size == 0)
		return is_written;
	end = offset + size;
	if (end > file->cache->len) {
		fake->n_free -= MIN(fake->n_free, end - file->cache->len);
		grow(file, (unsigned) end);
	}
	memcpy(file->cache->data + offset, from, size);
	for (uint64_t i = offset / SECTOR_BYTES; i * SECTOR_BYTES < end; i++)
		file->is_dirty->data[i] = true;
	return is_written;
}

/* If it fails, any of the sectors may have been written, and all count as clean. */
static bool
on_sync(DiskFile *file, GError **error)
{
	FakeDisk *fake = file->fake;
	bool      is_off = fake->has_failed, is_safe = works(fake, FAKE_SYNC, error);

	for (unsigned i = find_dirty(file, 0); i < file->is_dirty->len && !is_off;
	     i = find_dirty(file, i)) {
		if (is_safe || chance(fake, 2))
			copy_sector(file->content, file->cache, i, get_sector_size(file, i));
		file->is_dirty->data[i] = false;
	}
	return is_safe;
}

static bool
on_sync_names(Disk *disk, GError **error)
{
	FakeDisk *fake = (FakeDisk *) disk;

	if (!works(fake, FAKE_SYNC, error))
		return false;
	for (unsigned i = 0; i < fake->files->len; i++)
		((DiskFile *) fake->files->pdata[i])->has_safe_name = true;
	return true;
}

static bool
on_remove(Disk *disk, const char *name, GError **error)
{
	FakeDisk *fake = (FakeDisk *) disk;
	DiskFile *file = find(fake, name);

	if (!works(fake, FAKE_WRITE, error))
		return false;
	if (file == NULL)
		return fail(error, G_FILE_ERROR_NOENT);
	fake->n_free += file->cache->len;
	g_ptr_array_remove(fake->files, file);
	return true;
}

static uint64_t
on_get_free_bytes(Disk *disk)
{
	return ((FakeDisk *) disk)->n_free;
}

static void
on_free(Disk *disk)
{
	FakeDisk *fake = (FakeDisk *) disk;

	g_ptr_array_free(fake->files, TRUE);
	g_rand_free(fake->random);
	g_free(fake);
}

Disk *
fake_disk_new(uint32_t seed)
{
	FakeDisk *fake = g_new(FakeDisk, 1);

	*fake = (FakeDisk){
		.disk = {.list = on_list,
	                 .open = on_open,
	                 .close = on_close,
	                 .get_size = on_get_size,
	                 .allocate = on_allocate,
	                 .read = on_read,
	                 .write = on_write,
	                 .sync = on_sync,
	                 .sync_names = on_sync_names,
	                 .remove = on_remove,
	                 .get_free_bytes = on_get_free_bytes,
	                 .free = on_free},
		.random = g_rand_new_with_seed(seed),
		.files = g_ptr_array_new_with_free_func(free_file),
		.n_free = UINT32_MAX,
	};
	return &fake->disk;
}

/* ---- for the test ---- */

void
fake_disk_fail_at(Disk *disk, FakeCalls calls, unsigned number)
{
	FakeDisk *fake = (FakeDisk *) disk;

	fake->failing = calls;
	fake->n_until_failure = number;
}

bool
fake_disk_has_failed(const Disk *disk)
{
	return ((const FakeDisk *) disk)->has_failed;
}

void
fake_disk_fill_at(Disk *disk, unsigned number)
{
	((FakeDisk *) disk)->n_until_full = number + 1;
}

void
fake_disk_lack_space(Disk *disk, FakeCalls calls)
{
	((FakeDisk *) disk)->lacking_space = calls;
}

void
fake_disk_set_free_bytes(Disk *disk, uint64_t n)
{
	((FakeDisk *) disk)->n_free = n;
}

/* A sector that is dirty when the power fails may be written, or a part of it, or anything. */
static void
lose_power(FakeDisk *fake, DiskFile *file)
{
	for (unsigned i = 0; i < file->is_dirty->len; i++) {
		unsigned size = get_sector_size(file, i);

		if (file->is_dirty->data[i]) {
			if (chance(fake, 2))
				copy_sector(file->content, file->cache, i, size);
			else if (chance(fake, 4))
				copy_sector(file->content, file->cache, i, size / 3);
			else if (chance(fake, 10))
				memset(file->content->data + i * SECTOR_BYTES, 'V', size);
		}
		copy_sector(file->cache, file->content, i, size);
		file->is_dirty->data[i] = false;
	}
}

/* The kernel may at any time forget clean pages, and read them again. */
static void
drop_pages(FakeDisk *fake, DiskFile *file)
{
	for (unsigned i = 0; i < file->is_dirty->len; i++) {
		if (!file->is_dirty->data[i] && chance(fake, 10))
			copy_sector(file->cache, file->content, i, get_sector_size(file, i));
	}
}

void
fake_disk_restart(Disk *disk, bool is_power_cut)
{
	FakeDisk *fake = (FakeDisk *) disk;

	for (unsigned i = fake->files->len; i-- > 0;) {
		DiskFile *file = fake->files->pdata[i];

		if (!is_power_cut)
			drop_pages(fake, file);
		else if (file->has_safe_name || chance(fake, 2))
			lose_power(fake, file);
		else
			g_ptr_array_remove_index(fake->files, i);
	}
	fake->has_failed = false;
	fake->failing = 0;
}

void
fake_disk_set_unreadable(Disk *disk, const char *name, uint64_t start, uint64_t end)
{
	DiskFile *file = find((FakeDisk *) disk, name);

	file->bad_start = start;
	file->bad_end = end;
}

GByteArray *
fake_disk_get(Disk *disk, const char *name)
{
	DiskFile *file = find((FakeDisk *) disk, name);

	return file != NULL ? file->cache : NULL;
}

void
fake_disk_put(Disk *disk, const char *name, const void *data, size_t size)
{
	DiskFile *file = create((FakeDisk *) disk, name);

	file->has_safe_name = true;
	grow(file, (unsigned) size);
	memcpy(file->cache->data, data, size);
	memcpy(file->content->data, data, size);
}
