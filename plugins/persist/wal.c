/* SPDX-License-Identifier: Apache-2.0 */
/* wal.c - writes the write-ahead log, and frees its space */
#include "wal_priv.h"

#define MIB (UINT64_C(1024) * 1024)

/* A new file is filled with zeros in steps of this size, so that commits need not wait long. */
#define FILL_BYTES MIB

const WalConfig wal_default_config = {
	.segment_bytes = 16 * MIB, .round_bytes = 32 * MIB, .first_segment_bytes = MIB / 2};

/* ---- files ---- */

bool
wal_is_only_full(GError *problem, GError **error)
{
	if (!g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOSPC)) {
		g_propagate_error(error, problem);
		return false;
	}
	g_error_free(problem);
	return true;
}

char *
wal_file_get_name(const WalFile *file)
{
	return g_strdup_printf(WAL_FILE_FORMAT, file->id);
}

WalFile *
wal_find_file(const Wal *wal, uint64_t segment)
{
	for (unsigned i = 0; i < wal->files->len; i++)
		if (g_array_index(wal->files, WalFile, i).segment == segment)
			return &g_array_index(wal->files, WalFile, i);
	return NULL;
}

bool
wal_is_free(const Wal *wal, const WalFile *file)
{
	return file->segment < wal->safe_oldest;
}

/*
 * Returns the smallest free file with at least this size, or NULL. Of several, it is the one that
 * contains the most zeros.
 */
static WalFile *
find_free(Wal *wal, uint64_t size)
{
	WalFile *best = NULL;

	for (unsigned i = 0; i < wal->files->len; i++) {
		WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (wal_is_free(wal, file) && file->size >= size &&
		    (best == NULL || file->size < best->size ||
		     (file->size == best->size && file->n_filled > best->n_filled)))
			best = file;
	}
	return best;
}

/* Returns how many free files have the usual size. */
static uint64_t
count_free(const Wal *wal)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		n += wal_is_free(wal, file) && file->size >= wal->config.segment_bytes;
	}
	return n;
}

bool
wal_add_file(Wal *wal, uint64_t size, GError **error)
{
	WalFile  file = {.id = 1, .size = size};
	uint64_t leave = wal->config.leave_bytes;

	if (leave > 0 && wal->disk->get_free_bytes(wal->disk) < leave + size) {
		g_set_error_literal(
			error, G_FILE_ERROR, G_FILE_ERROR_NOSPC,
			"the disk has no more space than the broker's own journal needs");
		return false;
	}
	for (unsigned i = 0; i < wal->files->len; i++)
		file.id = MAX(file.id, g_array_index(wal->files, WalFile, i).id + 1);

	g_autofree char *name = wal_file_get_name(&file);
	GError          *problem = NULL;
	DiskFile        *created = wal->disk->open(wal->disk, name, true, &problem);

	/* An earlier attempt has not even found the space to remove it again. */
	if (g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_EXIST)) {
		g_clear_error(&problem);
		created = wal->disk->open(wal->disk, name, false, &problem);
	}
	if (problem != NULL)
		g_propagate_error(error, problem);
	if (created == NULL)
		return false;

	bool is_allocated = wal->disk->allocate(created, size, error);

	wal->disk->close(created);
	if (!is_allocated) {
		wal->disk->remove(wal->disk, name, NULL);
		return false;
	}
	g_array_append_val(wal->files, file);
	wal->has_new_names = true;
	return true;
}

bool
wal_sync_names(Wal *wal, GError **error)
{
	if (wal->has_new_names && wal->disk->sync_names(wal->disk, error))
		wal->has_new_names = false;
	return !wal->has_new_names;
}

/* A free file has nothing that is needed, so one that has vanished is created again. */
static DiskFile *
open_free_file(Wal *wal, const WalFile *file, GError **error)
{
	Disk            *disk = wal->disk;
	g_autofree char *name = wal_file_get_name(file);
	g_autoptr(GError) problem = NULL;
	DiskFile *opened = disk->open(disk, name, false, &problem);

	if (opened != NULL)
		return opened;
	if (!g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOENT)) {
		g_propagate_error(error, g_steal_pointer(&problem));
		return NULL;
	}
	opened = disk->open(disk, name, true, error);
	if (opened != NULL &&
	    !(disk->sync_names(disk, error) && disk->allocate(opened, file->size, error)))
		disk->close(g_steal_pointer(&opened));
	return opened;
}

/*
 * Fills a part of a new file with zeros. A sync is faster if the file system need not note for the
 * first time that the blocks contain something.
 */
static bool
fill_file(Wal *wal, WalFile *file, GError **error)
{
	uint64_t            n = MIN(FILL_BYTES, file->size - file->n_filled);
	g_autofree uint8_t *zeros = g_malloc0(n);
	DiskFile           *opened = open_free_file(wal, file, error);

	if (opened == NULL)
		return false;

	GError *problem = NULL;
	bool    is_filled = wal->disk->write(opened, file->n_filled, zeros, n, &problem) &&
	                 wal->disk->sync(opened, &problem);

	wal->disk->close(opened);
	file->n_filled = is_filled ? file->n_filled + n : file->size;
	if (is_filled || g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOSPC)) {
		g_clear_error(&problem);
		return true;
	}
	g_propagate_error(error, problem);
	return false;
}

/* Tries it with the last block of a free file. Other errors come again when it matters. */
bool
wal_can_overwrite(Wal *wal)
{
	const WalFile   *file = find_free(wal, COMMIT_BLOCK_BYTES);
	g_autofree char *name = file != NULL ? wal_file_get_name(file) : NULL;
	DiskFile     *opened = name != NULL ? wal->disk->open(wal->disk, name, false, NULL) : NULL;
	const uint8_t zeros[COMMIT_BLOCK_BYTES] = {0};
	g_autoptr(GError) error = NULL;

	if (opened == NULL)
		return true;
	if (wal->disk->write(opened, file->size - sizeof(zeros), zeros, sizeof(zeros), &error))
		wal->disk->sync(opened, &error);
	wal->disk->close(opened);
	return !g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC);
}

/*
 * Begins a segment with room for a commit of `size` bytes. A log needs two files: one for what it has, and
 * one for the draft of a start.
 */
static bool
begin_segment(Wal *wal, uint64_t size, uint64_t first_unit, GError **error)
{
	while (wal->next.segment == 0 && count_free(wal) < 2)
		if (!wal_add_file(wal, wal->config.segment_bytes, error))
			return false;
	if (find_free(wal, size) == NULL &&
	    !wal_add_file(wal, MAX(size, wal->config.segment_bytes), error))
		return false;
	if (!wal_sync_names(wal, error))
		return false;

	WalFile  *file = find_free(wal, size);
	DiskFile *next = open_free_file(wal, file, error);

	if (next == NULL)
		return false;
	if (wal->current != NULL)
		wal->disk->close(wal->current);
	wal->current = next;
	wal->current_size = file->size;
	wal->next = (WalPlace){wal->next.segment + 1, 0};
	file->segment = wal->next.segment;
	file->first_unit = first_unit;
	file->end = 0;
	file->n_filled = file->size;
	return true;
}

/* ---- commits ---- */

bool
wal_make_room(Wal *wal, const CommitHead *head, GError **error)
{
	uint64_t size = commit_round_up(head->size);

	return size <= wal->current_size - wal->next.offset ||
	       begin_segment(wal, size, head->first_unit, error);
}

bool
wal_append(Wal *wal, uint8_t *blocks, CommitHead *head, GError **error)
{
	uint64_t size = commit_round_up(head->size);

	head->start = wal->next;
	head->draft = wal->draft;
	head->oldest = wal->draft != 0 ? wal->safe_oldest : wal->oldest;
	head->round_bytes = wal->round_bytes;
	commit_seal(blocks, head);
	if (!wal->disk->write(wal->current, wal->next.offset, blocks, size, error) ||
	    !wal->disk->sync(wal->current, error)) {
		wal->lacks_blocks = true; /* after other errors nobody asks */
		return false;
	}
	wal->next.offset += size;
	wal->n_commits++;
	wal_find_file(wal, wal->next.segment)->end = wal->next.offset;
	if (wal->draft == 0) {
		wal->safe_oldest = wal->oldest;
		wal->safe_end = wal->next;
	}
	return true;
}

/* After an error it is unknown what is on disk, and a second attempt could succeed falsely. */
static bool
may_write(const Wal *wal, GError **error)
{
	if (wal->has_failed)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO,
		            "nothing is written any more, because the disk has failed before");
	return !wal->has_failed;
}

size_t
wal_fit(const Wal *wal, const VmqBytes *units, size_t n_units)
{
	size_t n = commit_fit(units, n_units, wal->current_size - wal->next.offset);

	if (n == 0)
		n = commit_fit(units, n_units, wal->config.segment_bytes);
	return n == 0 ? MIN(n_units, 1) : n;
}

/*
 * Nothing of the log has been touched if there is no space for another file. A file system that copies
 * on write may also have none for the blocks of a commit. These belong to no other one, and the next
 * attempt writes all of them again.
 */
static bool
fail_unless_full(Wal *wal, GError *problem, GError **error)
{
	wal->has_failed = !g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOSPC);
	g_propagate_error(error, problem);
	return false;
}

static bool
write_commit(Wal *wal, const VmqBytes *units, size_t n_units, CommitPart part, GError **error)
{
	CommitHead head = {
		.size = commit_get_size(units, n_units),
		.previous_end =
			wal->unwritten_after.segment != 0 ? wal->unwritten_after : wal->next,
		.first_unit = wal->next_unit,
	};
	GError *problem = NULL;

	if (!wal_make_room(wal, &head, &problem))
		return fail_unless_full(wal, problem, error);

	g_autofree uint8_t *blocks = commit_pack(units, n_units, part);

	if (!wal_append(wal, blocks, &head, &problem)) {
		wal->unwritten_after = head.previous_end;
		return fail_unless_full(wal, problem, error);
	}
	wal->unwritten_after = (WalPlace){0};
	wal->next_unit += part & COMMIT_MORE ? 0 : n_units;
	return true;
}

/*
 * Writes a unit that is too large for a file. Each part fills a file. They are all there before the
 * first part is written: if the disk is full, a part would only take the room that others need.
 */
static bool
write_parts(Wal *wal, VmqBytes unit, GError **error)
{
	uint64_t   most = commit_get_room(wal->config.segment_bytes);
	CommitPart part = COMMIT_MORE;
	GError    *problem = NULL;

	for (uint64_t n = count_free(wal); n * most < unit.size; n++)
		if (!wal_add_file(wal, wal->config.segment_bytes, &problem))
			return fail_unless_full(wal, problem, error);
	while (unit.size > 0) {
		VmqBytes first = {unit.data, MIN(unit.size, most)};

		unit = (VmqBytes){unit.data + first.size, unit.size - first.size};
		if (unit.size == 0)
			part = COMMIT_NEXT;
		if (!write_commit(wal, &first, 1, part, error))
			return false;
		part = COMMIT_MORE | COMMIT_NEXT;
	}
	return true;
}

bool
wal_commit(Wal *wal, const VmqBytes *units, size_t n_units, GError **error)
{
	bool is_large = n_units == 1 && commit_fit(units, n_units, wal->config.segment_bytes) == 0;
	GError *problem = NULL;

	if (!may_write(wal, error))
		return false;
	if (!recovery_repeat(wal, &problem))
		return fail_unless_full(wal, problem, error);
	if (!(is_large ? write_parts(wal, units[0], error)
	               : write_commit(wal, units, n_units, COMMIT_WHOLE, error)))
		return false;
	wal_count_units(wal, units, n_units);
	return true;
}

bool
wal_is_draft(const Wal *wal)
{
	return wal->draft != 0;
}

uint64_t
wal_get_next_unit(const Wal *wal)
{
	return wal->next_unit;
}

/* ---- maintenance ---- */

static bool
remove_file(Wal *wal, WalFile *file, GError **error)
{
	g_autofree char *name = wal_file_get_name(file);
	g_autoptr(GError) problem = NULL;

	if (!wal->disk->remove(wal->disk, name, &problem) &&
	    !g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOENT)) {
		g_propagate_error(error, g_steal_pointer(&problem));
		return false;
	}
	g_array_remove_index_fast(wal->files,
	                          (guint) (file - &g_array_index(wal->files, WalFile, 0)));
	return true;
}

/* The files from before the last round are free when a commit that says so is safe. */
static bool
free_files(Wal *wal, GError **error)
{
	GError *problem = NULL;

	if (wal->draft != 0 || wal->oldest == wal->safe_oldest ||
	    wal_commit(wal, NULL, 0, &problem))
		return true;
	if (wal->has_failed)
		g_propagate_error(error, problem);
	else
		g_error_free(problem);
	return !wal->has_failed;
}

/* A full disk that copies on write may have no space even for that. */
static bool
remove_surplus(Wal *wal, WalFile *file, bool *is_done, GError **error)
{
	GError *problem = NULL;

	*is_done = !remove_file(wal, file, &problem);
	return problem == NULL || wal_is_only_full(problem, error);
}

void
wal_want_fast_syncs(Wal *wal, bool is_wanted)
{
	wal->wants_fast_syncs = is_wanted;
}

/* Does one step of what can wait until there is nothing to commit. */
static bool
tidy_up(Wal *wal, bool *is_done, GError **error)
{
	WalFile *surplus = wal_find_surplus(wal);
	WalFile *next = find_free(wal, wal->config.segment_bytes);

	if (surplus != NULL)
		return remove_surplus(wal, surplus, is_done, error);
	/* That doubles what is written, which normally only pays for files that stay. */
	if (next != NULL && next->n_filled < next->size &&
	    (next->size >= wal->most.segment_bytes || wal->wants_fast_syncs))
		return fill_file(wal, next, error);
	*is_done = true;
	return true;
}

/* Btrfs reports some free space while it is full, as what it has set aside comes and goes. */
#define ENOUGH_FREE_BYTES (2 * MIB)

bool
wal_lacks_blocks(const Wal *wal)
{
	return wal->lacks_blocks;
}

bool
wal_maintain(Wal *wal, bool *is_done, GError **error)
{
	*is_done = false;
	if (!may_write(wal, error) || !free_files(wal, error))
		return false;
	wal->has_failed =
		!wal_grow(wal, error) || !wal_reserve(wal, error) || !tidy_up(wal, is_done, error);
	if (wal->lacks_blocks && wal->disk->get_free_bytes(wal->disk) >= ENOUGH_FREE_BYTES)
		wal->lacks_blocks = false;
	return !wal->has_failed;
}

/* ---- damage ---- */

void
wal_note_end(Wal *wal, bool is_final)
{
	EndNote note = {wal->safe_end, wal->next_unit};

	if (wal->has_failed || wal->draft != 0 || note.end.segment == 0 ||
	    (!is_final && note.end.segment == wal->noted_segment))
		return;
	if (!is_final && note.end.segment == wal->next.segment)
		wal->disk->get_size(wal->current, &note.file_size, NULL);
	note.file_size -= note.file_size % COMMIT_BLOCK_BYTES;
	wal->noted_segment = note.end.segment;
	end_note_write(wal->disk, &note, NULL);
}

WalExtent *
wal_list_extents(const Wal *wal)
{
	WalExtent *extents = g_new0(WalExtent, wal->files->len + 1);

	for (unsigned i = 0, n = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (file->segment >= wal->oldest && file->end > 0 &&
		    file->segment > wal->damaged_segment)
			extents[n++] = (WalExtent){file->segment, file->end, file->id};
	}
	return extents;
}

void
wal_set_damaged(Wal *wal, uint64_t segment)
{
	WalFile *file = wal_find_file(wal, segment);

	wal->damaged_segment = MAX(wal->damaged_segment, segment);
	if (file != NULL)
		file->is_damaged = true;
}

bool
wal_repair_is_due(const Wal *wal)
{
	return wal->damaged_segment >= wal->oldest && wal->draft == 0 &&
	       wal_get_space(wal) != WAL_FULL;
}

/* ---- a log that gets its rounds from elsewhere ---- */

/* Its files become so many times larger, when it has as much as so many of them. */
#define GROWTH 4

void
wal_set_leave(Wal *wal, uint64_t n_bytes)
{
	wal->config.leave_bytes = n_bytes;
}

void
wal_expect(Wal *wal, uint64_t n_bytes, uint64_t most)
{
	uint64_t *size = &wal->config.segment_bytes;
	WalStats  stats;

	wal_get_stats(wal, &stats);
	while (*size < most && stats.used_bytes + n_bytes >= GROWTH * *size)
		*size = MIN(GROWTH * *size, most);
}

void
wal_round_begin_anew(Wal *wal)
{
	wal->is_in_round = false;
	wal_round_begin(wal);
	wal->round_segment = wal->next.segment + 1;
	wal->current_size = wal->next.offset;
}

/* Files that are used again sync faster than new ones, so those stay that the next round needs. */
bool
wal_trim(Wal *wal, GError **error)
{
	uint64_t n_kept = 0, most = 2 * wal->round_bytes + wal->config.round_bytes;

	if (!may_write(wal, error) || !free_files(wal, error))
		return false;
	for (unsigned i = wal->files->len; i-- > 0;) {
		WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (!wal_is_free(wal, file))
			continue;
		if (file->size >= wal->config.segment_bytes && n_kept < most)
			n_kept += file->size;
		else if (!remove_file(wal, file, error))
			return false;
	}
	return true;
}

uint64_t
wal_get_segment(const Wal *wal)
{
	return wal->next.segment;
}

/* ---- opening ---- */

char *
wal_damage_describe(const WalDamage *damage)
{
	if (damage->file == NULL)
		return g_strdup_printf("a file with at least %" G_GUINT64_FORMAT
		                       " bytes is missing",
		                       damage->n_bytes);
	return g_strdup_printf("%s is damaged from byte %" G_GUINT64_FORMAT
	                       " to %" G_GUINT64_FORMAT,
	                       damage->file, damage->offset, damage->offset + damage->n_bytes);
}

static Wal *
new_wal(Disk *disk, const WalConfig *config)
{
	Wal *wal = g_new0(Wal, 1);

	wal->disk = disk;
	wal->config = wal->most = *config;
	wal->files = g_array_new(FALSE, FALSE, sizeof(WalFile));
	return wal;
}

Wal *
wal_open(Disk *disk, const WalConfig *config, const WalEvents *events, void *data, GError **error)
{
	Wal *wal = new_wal(disk, config);

	if (recovery_run(wal, events, data, error))
		return wal;
	wal_close(wal);
	return NULL;
}

bool
wal_inspect(Disk *disk, const WalEvents *events, void *data, WalStats *stats, GError **error)
{
	Wal       *wal = new_wal(disk, &wal_default_config);
	LastCommit last;
	bool       is_read = recovery_read(wal, events, data, &last, error);

	wal_get_stats(wal, stats);
	wal_close(wal);
	return is_read;
}

void
wal_close(Wal *wal)
{
	if (wal == NULL)
		return;
	if (wal->current != NULL)
		wal->disk->close(wal->current);
	g_array_free(wal->files, TRUE);
	g_free(wal->repeated);
	g_free(wal);
}
