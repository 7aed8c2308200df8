/* SPDX-License-Identifier: Apache-2.0 */
/*
 * space.c - keeps enough files for the write-ahead log, and says when a round is due
 *
 * Old files can be used again only after a round. So there must always be room for the next one,
 * also if another program takes all the space of the disk at any moment. Therefore the log has its
 * files before it needs them. It must have room for
 *
 *	L	what a round would write: at most the units since the last round began;
 *	S	a segment. The one in which a round begins is not free when it has ended.
 *
 * During a round the log contains what the last one has left, L + S, and the new copy, L. Clients
 * write meanwhile, if only acknowledgements. For these there are two more segments. The program may
 * be killed just before the round ends, and then a start needs L and S, as described below. So the
 * log is full if its files have less than 3 L + 4 S, or if the free ones have less than the rest of
 * the round needs, and L + 2 S. Then the caller adds nothing to L any more, and all this still fits.
 *
 * A start writes something, too, and the program may be killed after each of any number of starts. If
 * that could use up the free files, the start writes a *draft*: a round that begins in a segment of its
 * own, before anything else is written. It becomes valid as a whole, with the first commit behind it.
 * Until then the log is what it was, and the files of the draft are free again at the next start. So
 * starts that are interrupted take no room, however many there are. One that is not interrupted leaves
 * no more than L in the log, and at least 2 L + 3 S are free, as after any other round.
 */
#include "wal_priv.h"

/* What units take, at most, if they are written again. */
static uint64_t
add_padding(uint64_t unit_bytes)
{
	return unit_bytes + unit_bytes / 8;
}

static uint64_t
get_large(const Wal *wal)
{
	return wal->config.segment_bytes / 9;
}

/*
 * Commits fill whole blocks. If a unit does not fit into the rest of a segment, that remains unused.
 * So a large unit may cost twice its size, or a segment more.
 */
void
wal_count_units(Wal *wal, const VmqBytes *units, size_t n_units)
{
	wal->commit_bytes = wal->commit_room = 0;
	for (size_t i = 0; i < n_units; i++) {
		uint64_t size = units[i].size;
		bool     is_large = size > get_large(wal);

		wal->commit_bytes += size;
		wal->commit_room +=
			add_padding(size) + (is_large ? MIN(size, wal->config.segment_bytes) : 0);
	}
	wal->new_room += wal->commit_room;
}

/* What the present round still has to write. 0: no round is running. */
static uint64_t
get_uncopied(const Wal *wal)
{
	return wal->old_room - MIN(wal->old_room, wal->copied_room);
}

uint64_t
wal_get_live(const Wal *wal)
{
	return get_uncopied(wal) + wal->new_room;
}

void
wal_get_stats(const Wal *wal, WalStats *stats)
{
	*stats = (WalStats){
		.used_bytes = wal->next.offset,
		.round_bytes = wal->round_bytes,
		.n_commits = wal->n_commits,
	};
	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		stats->file_bytes += file->size;
		if (file->segment >= wal->oldest && file->segment != wal->next.segment)
			stats->used_bytes += file->size;
	}
}

/* ---- how much room there is ---- */

typedef struct {
	uint64_t all;  /* of files, without what makes some larger than usual */
	uint64_t free; /* the part that can be written now */
} Room;

static Room
get_room(const Wal *wal)
{
	Room room = {.free = wal->current != NULL ? wal->current_size - wal->next.offset : 0};

	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);
		uint64_t       size = MIN(file->size, wal->config.segment_bytes);

		room.all += size;
		if (wal_is_free(wal, file))
			room.free += size;
	}
	return room;
}

/* How much more room there is than the log must have. Negative: it is full. */
static int64_t
get_spare(const Wal *wal)
{
	Room     room = get_room(wal);
	uint64_t segment = wal->config.segment_bytes;
	uint64_t live = wal_get_live(wal);
	uint64_t left = wal->is_in_round ? get_uncopied(wal) : live;

	return MIN((int64_t) (room.all - 3 * live - 4 * segment),
	           (int64_t) (room.free - left - live - 2 * segment));
}

WalSpace
wal_get_space(const Wal *wal)
{
	int64_t spare = get_spare(wal);

	return spare < 0                                     ? WAL_FULL
	       : spare < (int64_t) wal->config.segment_bytes ? WAL_TIGHT
	                                                     : WAL_ROOMY;
}

uint64_t
wal_get_room(const Wal *wal)
{
	return (uint64_t) MAX(get_spare(wal), 0) / WAL_ROOM_PER_BYTE;
}

void
wal_want_room(Wal *wal, uint64_t n_bytes)
{
	wal->wanted_spare = n_bytes * WAL_ROOM_PER_BYTE;
}

/* It is written once, and once more by a round, into the two segments for what clients write. */
uint64_t
wal_get_reserve(const Wal *wal)
{
	return wal->config.segment_bytes / 2;
}

/* The free files may have been made for smaller segments, and there is no space for others. */
void
wal_adapt_to_files(Wal *wal)
{
	uint64_t wanted = wal->config.segment_bytes, most = 0;

	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);
		uint64_t       size = MIN(file->size, wanted), room = 0;

		for (unsigned j = 0; j < wal->files->len; j++) {
			const WalFile *other = &g_array_index(wal->files, WalFile, j);

			room += wal_is_free(wal, other) && other->size >= size ? size : 0;
		}
		if (room > most || (room == most && size > wal->config.segment_bytes)) {
			most = room;
			wal->config.segment_bytes = size;
		}
	}
}

/* ---- files ---- */

bool
wal_try_to_add_file(Wal *wal, uint64_t size, bool *is_added, GError **error)
{
	GError *problem = NULL;

	*is_added =
		wal->disk->get_free_bytes(wal->disk) >= size && wal_add_file(wal, size, &problem);
	if (problem == NULL)
		return true;
	if (!g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOSPC)) {
		g_propagate_error(error, problem);
		return false;
	}
	g_error_free(problem);
	return true;
}

static bool
is_outdated(const Wal *wal, const WalFile *file)
{
	return file->size < wal->config.segment_bytes || file->is_copied || file->is_damaged;
}

/* Whether such a file is free, but cannot be removed, as its room is still needed. */
static bool
needs_outdated_file(const Wal *wal)
{
	uint64_t segment = wal->config.segment_bytes;

	for (unsigned i = 0; wal->most.first_segment_bytes != 0 && i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (is_outdated(wal, file) && wal_is_free(wal, file))
			return get_spare(wal) < (int64_t) (segment + file->size);
	}
	return false;
}

/* Room that is only wanted may be as large as this part of the free space. */
#define WANTED_PART 8

static bool
lacks_file(const Wal *wal)
{
	return wal_get_space(wal) != WAL_ROOMY || needs_outdated_file(wal) ||
	       get_spare(wal) < (int64_t) MIN(wal->wanted_spare, wal->disk_free / WANTED_PART);
}

/* After a lack of space, the next segment tries it again. */
static bool
try_to_sync_names(Wal *wal, GError **error)
{
	GError *problem = NULL;

	return wal_sync_names(wal, &problem) || wal_is_only_full(problem, error);
}

bool
wal_reserve(Wal *wal, GError **error)
{
	bool is_added = true;

	while (is_added && lacks_file(wal))
		if (!wal_try_to_add_file(wal, wal->config.segment_bytes, &is_added, error))
			return false;
	return try_to_sync_names(wal, error);
}

/*
 * The start may write as much as a round, for example where sessions are now. Then a round must fit, and
 * if the program is killed during that, a draft. To count what is needed takes some time. It is never
 * more than all units, whose size may count twice.
 *
 * While clients write more than they take, nearly all units are needed, and the log has fewer files than
 * that. Then it gets more, but none if the disk has no space for all of them.
 *
 * Clients may have written more than there was room for, just when the disk became full. Then a draft does
 * not fit, and while it waits for space, nobody can connect and take something. So there is none, as long as
 * a start can write anything.
 */
bool
wal_reserve_for_start(Wal *wal, const WalEvents *events, void *data, bool *needs_draft,
                      GError **error)
{
	uint64_t segment = wal->config.segment_bytes, least = 4 * segment;
	uint64_t free = get_room(wal).free;
	uint64_t wanted = least + 6 * wal->new_room;
	bool     is_added = true;

	if (free < wanted)
		wanted = least + 3 * add_padding(events->count_needed(get_large(wal), data));
	if (free < wanted)
		is_added = wal->disk->get_free_bytes(wal->disk) >= wanted - free;
	while (is_added && get_room(wal).free < wanted)
		if (!wal_try_to_add_file(wal, segment, &is_added, error))
			return false;
	free = get_room(wal).free;
	*needs_draft = free < wanted &&
	               (free < 2 * segment ||
	                free >= segment + add_padding(events->count_needed(UINT64_MAX, data)));
	return try_to_sync_names(wal, error);
}

/*
 * Most of the files that a round frees are needed until the next one. A file of another size than
 * usual was made with another configuration, or was not completed before a crash.
 */
WalFile *
wal_find_surplus(Wal *wal)
{
	uint64_t segment = wal->config.segment_bytes;
	uint64_t until_round = 2 * wal->round_bytes + wal->config.round_bytes;
	uint64_t most = until_round + 2 * add_padding(until_round) + 5 * segment;
	uint64_t all = get_room(wal).all;
	int64_t  spare = get_spare(wal) - (int64_t) segment;
	int64_t  unwanted = get_spare(wal) - (int64_t) wal->wanted_spare;

	for (unsigned i = 0; i < wal->files->len; i++) {
		WalFile *file = &g_array_index(wal->files, WalFile, i);
		bool     is_extra = all >= most + file->size && unwanted >= (int64_t) file->size;

		if (!wal_is_free(wal, file))
			continue;
		if (file->size > segment ||
		    ((is_outdated(wal, file) || is_extra) && spare >= (int64_t) file->size))
			return file;
	}
	return NULL;
}

/* ---- rounds ---- */

/*
 * The log begins with what the last round has copied, D. The next one is due when as much was
 * written again, and WalConfig.round_bytes, R. If the disk has no room for as many files as that
 * would take, a round is due while it still fits.
 *
 * So a round may have to write 2 D + R, and the files take 6.75 D + 3.4 R + 5 S with padding, and
 * up to D / 2 more for what clients write meanwhile. If a round were due when half as much was
 * written, that would be 5.1 D. But with a large D, each new byte would be written three times, not
 * twice. A disk has space more often than time.
 */
bool
wal_round_is_due(const Wal *wal)
{
	WalStats stats;
	uint64_t segment = wal->config.segment_bytes;

	wal_get_stats(wal, &stats);
	return !wal->is_in_round &&
	       (stats.used_bytes >= 2 * wal->round_bytes + wal->config.round_bytes ||
	        get_room(wal).free < 2 * wal->new_room + 2 * segment + segment / 2);
}

/*
 * All units since the last round count as needed, so a log that gets no more files becomes full even if
 * clients have taken every message. A round prevents that. It is due when they have used half of the room
 * that the last one has left, but not for less than this part of what it has copied, or of a segment.
 */
#define WORTH_PART 8

bool
wal_round_keeps_room(const Wal *wal)
{
	uint64_t segment = wal->config.segment_bytes;
	uint64_t added = wal->new_room - MIN(wal->new_room, wal->copied_room);

	return !wal->is_in_round && wal_get_space(wal) == WAL_TIGHT &&
	       (int64_t) (3 * added) >= get_spare(wal) &&
	       added >= MAX(wal->copied_room, segment) / WORTH_PART;
}

uint64_t
wal_round_begin(Wal *wal)
{
	g_assert(!wal->is_in_round);
	wal->is_in_round = true;
	wal->round_segment = wal->draft != 0 ? wal->draft : wal->next.segment;
	wal->old_room = wal->new_room;
	wal->new_room = wal->copied_room = wal->copied_bytes = 0;
	return wal->next_unit;
}

/* How much was copied is not known. So all units count as needed until the next round. */
void
wal_round_resume(Wal *wal, uint64_t first_unit)
{
	wal->is_in_round = true;
	wal->round_segment = wal->oldest;
	for (unsigned i = 0; i < wal->files->len; i++) {
		const WalFile *file = &g_array_index(wal->files, WalFile, i);

		if (file->segment > wal->round_segment && file->first_unit <= first_unit)
			wal->round_segment = file->segment;
	}
}

void
wal_round_copied(Wal *wal, uint64_t n_bytes)
{
	wal->copied_bytes += n_bytes;
	if (wal->commit_bytes > 0)
		wal->copied_room += n_bytes * wal->commit_room / wal->commit_bytes;
}

void
wal_round_end(Wal *wal)
{
	g_assert(wal->is_in_round);
	wal->is_in_round = false;
	wal->draft = 0;
	wal->oldest = wal->round_segment;
	wal->round_bytes = wal->copied_bytes;
	wal->old_room = 0;
}
