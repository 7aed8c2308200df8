/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recovery.c - reads the write-ahead log
 *
 * Each commit says where the one before it ended. If the last valid commit ended earlier, what lies
 * between them is damaged. What follows the last valid commit was being written during a crash, and
 * nobody was told that it is safe, unless the end note (end_note.h) says that the log reached further.
 */
#include "wal_priv.h"

#include <stdio.h>

/* ---- finding the commits of a file ---- */

typedef struct {
	Disk       *disk;
	DiskFile   *file;
	const char *name;
	uint64_t    size;           /* of the file, in whole blocks */
	uint64_t    segment;        /* only its commits are valid; 0: those of any segment */
	uint64_t    offset;         /* where the search goes on */
	CommitHead  head;           /* of the commit that was found last */
	uint8_t    *blocks;         /* of the same */
	size_t      room;           /* the size of `blocks` */
	bool        has_unreadable; /* the disk could not read some blocks */
} Reader;

static void
reader_close(Reader *reader)
{
	if (reader->file != NULL)
		reader->disk->close(reader->file);
	g_free(reader->blocks);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Reader, reader_close)

static bool
reader_open(Reader *reader, Disk *disk, const char *name, uint64_t segment, GError **error)
{
	*reader = (Reader){
		.disk = disk,
		.name = name,
		.segment = segment,
		.blocks = g_malloc(COMMIT_BLOCK_BYTES),
		.room = COMMIT_BLOCK_BYTES,
	};
	reader->file = disk->open(disk, name, false, error);
	if (reader->file == NULL || !disk->get_size(reader->file, &reader->size, error))
		return false;
	reader->size -= reader->size % COMMIT_BLOCK_BYTES;
	return true;
}

/*
 * Reads a part of the blocks at the current offset. Blocks that the disk cannot read are damaged like
 * those with a wrong checksum: that is not an error.
 */
static bool
read_blocks(Reader *reader, uint64_t start, uint64_t end, bool *is_read, GError **error)
{
	GError *problem = NULL;

	if (end > reader->room) {
		reader->blocks = g_realloc(reader->blocks, end);
		reader->room = end;
	}
	*is_read = reader->disk->read(reader->file, reader->offset + start, reader->blocks + start,
	                              end - start, &problem);
	if (*is_read)
		return true;
	if (!g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_IO)) {
		g_propagate_error(error, problem);
		return false;
	}
	g_error_free(problem);
	reader->has_unreadable = true;
	return true;
}

/* Whether a commit with this head can be valid here. */
static bool
is_plausible(const Reader *reader)
{
	const CommitHead *head = &reader->head;

	return head->start.offset == reader->offset &&
	       (reader->segment == 0 || head->start.segment == reader->segment) &&
	       head->oldest > 0 && head->oldest <= head->start.segment &&
	       !wal_place_is_before(head->start, head->previous_end);
}

/* Looks for a commit at the current offset. */
static bool
read_commit(Reader *reader, bool *is_found, GError **error)
{
	bool is_read;

	*is_found = false;
	if (!read_blocks(reader, 0, COMMIT_BLOCK_BYTES, &is_read, error))
		return false;
	if (!is_read)
		return true;

	CommitKind kind = commit_read_head(reader->blocks, &reader->head);

	if (kind == COMMIT_NONE || reader->head.size > reader->size - reader->offset ||
	    (kind == COMMIT_KNOWN && !is_plausible(reader)))
		return true;
	if (!read_blocks(reader, COMMIT_BLOCK_BYTES, commit_round_up(reader->head.size), &is_read,
	                 error))
		return false;
	*is_found = is_read && commit_check(reader->blocks, reader->head.size);
	if (*is_found && kind == COMMIT_NEWER) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "%s was written by a later version of this program, which is needed to "
		            "read it",
		            reader->name);
		return false;
	}
	return true;
}

static bool
find_commit(Reader *reader, bool *is_found, GError **error)
{
	for (; reader->offset < reader->size; reader->offset += COMMIT_BLOCK_BYTES) {
		if (!read_commit(reader, is_found, error))
			return false;
		if (*is_found) {
			reader->offset += commit_round_up(reader->head.size);
			return true;
		}
	}
	*is_found = false;
	return true;
}

/* ---- replaying a segment ---- */

typedef struct {
	Wal             *wal;
	const WalEvents *events;
	void            *data;
	WalPlace         end;       /* of the last valid commit */
	uint64_t         next_unit; /* 0: not known yet */
	GByteArray      *parts;     /* of a large unit */
	bool             has_parts; /* all until now */
} Replay;

static void
report_damage(const Replay *replay, const CommitHead *head)
{
	WalPlace until = head->previous_end;
	uint64_t from = replay->end.segment == until.segment ? replay->end.offset : 0;
	bool     has_lost = replay->next_unit != 0 && head->first_unit > replay->next_unit;

	const WalFile   *file = wal_find_file(replay->wal, until.segment);
	g_autofree char *name = file != NULL ? wal_file_get_name(file) : NULL;

	WalDamage damage = {
		.file = name,
		.segment = until.segment,
		.offset = from,
		.n_bytes = until.offset - from,
		.n_units = has_lost ? head->first_unit - replay->next_unit : 0,
	};

	replay->events->on_damage(&damage, replay->data);
}

/*
 * Returns whether a unit is complete, and sets it then. After a crash, its last parts may never
 * have been written; and the first ones can be in a file that was not needed any more.
 */
static bool
join_parts(Replay *replay, CommitPart part, VmqBytes *unit)
{
	if (part == COMMIT_WHOLE)
		return true;
	if (!(part & COMMIT_NEXT)) {
		g_byte_array_set_size(replay->parts, 0);
		replay->has_parts = true;
	}
	if (!replay->has_parts)
		return false;
	g_byte_array_append(replay->parts, unit->data, (guint) unit->size);
	*unit = (VmqBytes){replay->parts->data, replay->parts->len};
	return !(part & COMMIT_MORE);
}

/* Units that were read before are left out: the last commit is written again at each start. */
static void
replay_commit(Replay *replay, Reader *reader)
{
	const CommitHead *head = &reader->head;
	VmqBytes          units = commit_unpack(reader->blocks, head->size), unit;
	uint64_t          number = head->first_unit;
	CommitPart        part;

	if (wal_place_is_before(replay->end, head->previous_end)) {
		report_damage(replay, head);
		replay->has_parts = false;
	}
	for (; commit_next_unit(&units, &unit, &part); number += !(part & COMMIT_MORE)) {
		if (number < replay->next_unit || !join_parts(replay, part, &unit))
			continue;
		replay->events->on_unit(number, unit, replay->data);
		wal_count_units(replay->wal, &unit, 1);
	}
	replay->next_unit = MAX(replay->next_unit, number);
	replay->end = (WalPlace){head->start.segment, reader->offset};
}

static bool
replay_file(Replay *replay, Wal *wal, WalFile *file, GError **error)
{
	g_autofree char *name = wal_file_get_name(file);
	g_auto(Reader) reader = {0};
	bool is_found;

	if (!reader_open(&reader, wal->disk, name, file->segment, error))
		return false;
	while (find_commit(&reader, &is_found, error)) {
		if (!is_found)
			return true;
		replay_commit(replay, &reader);
		file->end = reader.offset;
	}
	return false;
}

/* ---- recovery ---- */

/* The segment of a file is that of its first commit; those of earlier segments may follow. */
static bool
add_file(Wal *wal, const char *name, GError **error)
{
	WalFile file = {0};
	g_auto(Reader) reader = {0};
	bool is_found;

	if (sscanf(name, "%8u", &file.id) != 1)
		return true;

	g_autofree char *right = wal_file_get_name(&file);

	if (strcmp(name, right) != 0)
		return true;
	if (!reader_open(&reader, wal->disk, name, 0, error) ||
	    !find_commit(&reader, &is_found, error))
		return false;
	file.size = reader.size;
	file.is_copied =
		wal->disk->is_copied_on_write != NULL && wal->disk->is_copied_on_write(reader.file);
	wal->has_unreadable = wal->has_unreadable || reader.has_unreadable;
	if (is_found) {
		file.segment = reader.head.start.segment;
		file.first_unit = reader.head.first_unit;
		file.n_filled = file.size;
	}
	g_array_append_val(wal->files, file);
	return true;
}

static int
compare_segments(const void *a, const void *b)
{
	const WalFile *left = a, *right = b;

	return (left->segment > right->segment) - (left->segment < right->segment);
}

/* A program that was killed may have created files without syncing their names. */
static bool
find_files(Wal *wal, GError **error)
{
	g_autoptr(GPtrArray) names = wal->disk->list(wal->disk, error);

	if (names == NULL)
		return false;
	for (unsigned i = 0; i < names->len; i++) {
		if (!add_file(wal, names->pdata[i], error))
			return false;
	}
	g_array_sort(wal->files, compare_segments);
	return wal->disk->sync_names(wal->disk, error);
}

/* Finds the last valid commit of a file, and the one before it. Their size is 0 if there is none. */
static bool
find_last_commits(Wal *wal, const WalFile *file, CommitHead *last, CommitHead *before,
                  GError **error)
{
	g_autofree char *name = wal_file_get_name(file);
	g_auto(Reader) reader = {0};
	bool is_found;

	*last = *before = (CommitHead){0};
	if (!reader_open(&reader, wal->disk, name, file->segment, error))
		return false;
	while (find_commit(&reader, &is_found, error)) {
		wal->has_unreadable |= reader.has_unreadable; /* perhaps only this time */
		if (!is_found)
			return true;
		*before = *last;
		*last = reader.head;
	}
	return false;
}

/* The files of a draft that has not become valid are free. Other ones keep the numbers of theirs. */
static void
drop_draft(Wal *wal, uint64_t first_segment)
{
	for (unsigned i = 0; i < wal->files->len; i++) {
		WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (file->segment < first_segment)
			continue;
		wal->draft = MAX(wal->draft, file->segment + 1);
		file->segment = 0;
	}
	g_array_sort(wal->files, compare_segments);
}

/*
 * Whether a draft has not become valid. The log before it is removed only when it has: if nothing of that is
 * there, only the commit behind the draft is missing, because it was damaged.
 */
static bool
is_unfinished(const Wal *wal, const CommitHead *draft)
{
	for (unsigned i = 0; i < wal->files->len; i++) {
		uint64_t segment = g_array_index(wal->files, WalFile, i).segment;

		if (segment >= draft->oldest && segment < draft->draft)
			return true;
	}
	return false;
}

/*
 * Finds the end of the log. Its last commit knows what is needed. That may not be safe yet, so until
 * it has been written again, files may be overwritten only as the commit before it allows.
 */
static bool
find_end(Wal *wal, LastCommit *last, GError **error)
{
	CommitHead before, unused;

	for (unsigned n = wal->files->len; n > 0;) {
		last->file = g_array_index(wal->files, WalFile, n - 1);
		if (last->file.segment == 0)
			break;
		if (!find_last_commits(wal, &last->file, &last->head, &before, error))
			return false;
		if (last->head.draft != 0 && is_unfinished(wal, &last->head)) {
			drop_draft(wal, last->head.draft);
			last->head.size = 0;
			continue;
		}
		if (last->head.draft != 0) {
			last->head.oldest = last->head.draft;
			last->head.round_bytes = 0;
		}
		if (before.size == 0 && n > 1 &&
		    !find_last_commits(wal, &g_array_index(wal->files, WalFile, n - 2), &before,
		                       &unused, error))
			return false;
		wal->safe_oldest = MAX(1, before.oldest);
		return true;
	}
	/* A new log would overwrite one that the disk may be able to read later. */
	if (wal->has_unreadable)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO,
		            "the disk cannot read the files of the journal");
	return !wal->has_unreadable;
}

static bool
replay_all(Wal *wal, Replay *replay, GError **error)
{
	uint64_t n_bytes = 0, n_all_bytes = 0;

	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		n_all_bytes += file->segment >= wal->oldest ? file->size : 0;
	}
	for (unsigned i = 0; i < wal->files->len; i++) {
		WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (file->segment < wal->oldest)
			continue;
		if (!replay_file(replay, wal, file, error))
			return false;
		n_bytes += file->size;
		if (replay->events->on_progress(n_bytes, n_all_bytes, replay->data))
			continue;
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INTR,
		                    "the journal was not read to its end");
		return false;
	}
	return true;
}

/*
 * Writes a copy of the last commit. If the program was killed, the commit may exist only in the
 * memory of the kernel; and after a sync that has failed, the next one does not write it either.
 *
 * If the segment has no other commits, its first one is written again, too, when the copy is safe:
 * a file is known by its first commit.
 */
bool
recovery_repeat(Wal *wal, GError **error)
{
	CommitHead *head = &wal->repeated_head;

	if (wal->repeated == NULL)
		return true;
	if (!wal->has_copy &&
	    (!wal_make_room(wal, head, error) || !wal_append(wal, wal->repeated, head, error)))
		return false;
	wal->has_copy = true;
	if (wal->next.segment == wal->repeated_segment) {
		head->start.offset = 0;
		commit_seal(wal->repeated, head);
		if (!wal->disk->write(wal->current, 0, wal->repeated, commit_round_up(head->size),
		                      error) ||
		    !wal->disk->sync(wal->current, error))
			return false;
	}
	g_clear_pointer(&wal->repeated, g_free);
	return true;
}

/* A full disk that copies on write postpones it until the first commit. */
static bool
repeat_commit(Wal *wal, const WalFile *file, const CommitHead *last, GError **error)
{
	g_autofree char *name = wal_file_get_name(file);
	g_auto(Reader) reader = {0};
	GError *problem = NULL;
	bool    is_found;

	if (!reader_open(&reader, wal->disk, name, file->segment, error))
		return false;
	reader.offset = last->start.offset;
	if (!read_commit(&reader, &is_found, error))
		return false;
	if (!is_found) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_IO,
		            "%s has changed while it was read", name);
		return false;
	}
	wal->current = g_steal_pointer(&reader.file);
	wal->current_size = reader.size;
	wal->repeated = g_steal_pointer(&reader.blocks);
	wal->repeated_head = reader.head;
	if (last->previous_end.segment != last->start.segment)
		wal->repeated_segment = file->segment;
	return recovery_repeat(wal, &problem) || wal_is_only_full(problem, error);
}

/*
 * A new log begins with a commit without units, which shows that the disk can be written to. If the disk
 * is full, it begins later.
 */
static bool
begin_log(Wal *wal, GError **error)
{
	g_autofree uint8_t *blocks = commit_pack(NULL, 0, COMMIT_WHOLE);
	CommitHead          head = {.size = commit_get_size(NULL, 0), .first_unit = 1};
	GError             *problem = NULL;

	wal->draft = 0;
	wal->oldest = wal->safe_oldest = wal->next_unit = 1;
	return (wal_make_room(wal, &head, &problem) && wal_append(wal, blocks, &head, &problem)) ||
	       wal_is_only_full(problem, error);
}

/* Reports it as damage if the log ends before its end note says. */
static void
check_end(const Replay *replay, LastCommit *last)
{
	EndNote note = end_note_read(replay->wal->disk);

	/* Commits may have followed the note, anywhere in the part of the file that is cut off. */
	if (last->file.segment == note.end.segment && last->file.size < note.file_size)
		note.end.offset = note.file_size;
	if (!wal_place_is_before(replay->end, note.end))
		return;
	last->lost = note;
	report_damage(replay,
	              &(CommitHead){.previous_end = note.end, .first_unit = note.next_unit});
}

/*
 * The log goes on in a new segment, whose first commit names the lost end. So each reader sees the
 * gap until a round has ended. The last commit needs no copy, as later ones were safe already.
 */
static void
skip_lost_end(Wal *wal, const EndNote *lost)
{
	wal->oldest = wal->safe_oldest = MAX(wal->oldest, 1);
	wal->next = (WalPlace){lost->end.segment, 0};
	wal->next_unit = MAX(wal->next_unit, lost->next_unit);
	wal->unwritten_after = lost->end;
	if (wal->draft != 0)
		wal->draft = MAX(wal->draft, lost->end.segment + 1);
}

bool
recovery_read(Wal *wal, const WalEvents *events, void *data, LastCommit *last, GError **error)
{
	*last = (LastCommit){0};
	if (!find_files(wal, error) || !find_end(wal, last, error))
		return false;
	if (last->head.size == 0) {
		check_end(&(Replay){wal, events, data, .next_unit = 1}, last);
		return true;
	}
	wal->oldest = last->head.oldest;
	wal->round_bytes = last->head.round_bytes;
	wal->next = (WalPlace){last->head.start.segment,
	                       last->head.start.offset + commit_round_up(last->head.size)};

	/* The first unit of the log has number 1. If the log begins later, nobody knows which number
	 * its first one had. */
	g_autoptr(GByteArray) parts = g_byte_array_new();
	Replay replay = {.wal = wal,
	                 .events = events,
	                 .data = data,
	                 .end = {wal->oldest, 0},
	                 .next_unit = wal->oldest == 1 ? 1 : 0,
	                 .parts = parts};

	if (!replay_all(wal, &replay, error))
		return false;
	wal->next_unit = replay.next_unit;
	check_end(&replay, last);
	return true;
}

bool
recovery_run(Wal *wal, const WalEvents *events, void *data, GError **error)
{
	LastCommit last;

	if (!recovery_read(wal, events, data, &last, error))
		return false;
	wal_choose_sizes(wal);
	if (last.lost.end.segment != 0)
		skip_lost_end(wal, &last.lost);
	else if (last.head.size == 0)
		return begin_log(wal, error);

	/* If only the last commit knows which files are free, a draft could not use them yet. */
	bool is_repeated = wal->draft == 0 && wal->safe_oldest != wal->oldest;

	if (is_repeated && !repeat_commit(wal, &last.file, &last.head, error))
		return false;
	if (wal->draft == 0 && wal->repeated == NULL && events->count_needed != NULL) {
		bool needs_draft;

		if (!wal_reserve(wal, error) ||
		    !wal_reserve_for_start(wal, events, data, &needs_draft, error))
			return false;
		if (needs_draft && wal_can_overwrite(wal))
			wal->draft = wal->next.segment + 1;
	}
	if (wal->draft == 0)
		return is_repeated || last.lost.end.segment != 0 ||
		       repeat_commit(wal, &last.file, &last.head, error);
	if (wal->current != NULL)
		wal->disk->close(g_steal_pointer(&wal->current));
	wal->current_size = 0;
	wal->next = (WalPlace){wal->draft - 1, 0};
	wal_adapt_to_files(wal);
	return true;
}
