/* SPDX-License-Identifier: Apache-2.0 */
/*
 * growth.c - fits the size of files, and the distance of rounds, to the log and its disk
 *
 * Even an empty log needs six files (space.c), so it begins with small ones. A large log would need
 * too many of these. It gets larger ones only when there is a whole set of them, which alone has the
 * room that space.c asks for. Then the small ones are removed as they become free.
 */
#include "wal_priv.h"

#define LEAST_FILES 6

/* Files become so many times larger, when the log has as much as so many of them. */
#define GROWTH      4
#define GROWTH_FROM 16

/* A set of larger files may take this part of the free space. */
#define SET_PART 8

/* This part of the disk is written between two rounds. The files then take about a quarter. */
#define ROUND_PART 16

static uint64_t
count_own(const Wal *wal)
{
	WalStats stats;

	wal_get_stats(wal, &stats);
	return stats.file_bytes;
}

/* Returns what the log could have of the disk. */
static uint64_t
look_at_disk(Wal *wal)
{
	wal->disk_free = MIN(wal->disk->get_free_bytes(wal->disk), UINT64_MAX / 2);
	return wal->disk_free + count_own(wal);
}

static void
choose_round(Wal *wal, uint64_t capacity)
{
	wal->config.round_bytes = MIN(wal->most.round_bytes,
	                              MAX(capacity / ROUND_PART, 2 * wal->config.segment_bytes));
}

void
wal_choose_sizes(Wal *wal)
{
	uint64_t first = MIN(wal->most.first_segment_bytes, wal->most.segment_bytes), size = first;

	if (first == 0)
		return;

	uint64_t capacity = look_at_disk(wal);

	for (unsigned i = 0; i < wal->files->len; i++)
		size = MAX(size, g_array_index(wal->files, WalFile, i).size);
	size = MIN(size, wal->most.segment_bytes);
	/* With such files the log would be full for ever. */
	while (size > first && LEAST_FILES * size > capacity)
		size = MAX(commit_round_up(size / GROWTH), first);
	wal->config.segment_bytes = size;
	choose_round(wal, capacity);
}

/* If the set remains incomplete, its files are surplus. */
bool
wal_grow(Wal *wal, GError **error)
{
	uint64_t capacity = look_at_disk(wal), present = wal->config.segment_bytes;
	uint64_t size = MIN(GROWTH * present, wal->most.segment_bytes);
	uint64_t set = 3 * wal_get_live(wal) + (LEAST_FILES - 1) * size;
	bool     is_added = true;

	if (wal->most.first_segment_bytes == 0)
		return true;
	choose_round(wal, capacity);
	if (size <= present || wal->draft != 0 || count_own(wal) < GROWTH_FROM * present ||
	    set > wal->disk_free / SET_PART)
		return true;
	for (uint64_t n = 0; n < set && is_added; n += size)
		if (!wal_try_to_add_file(wal, size, &is_added, error))
			return false;
	if (is_added)
		wal->config.segment_bytes = size;
	return true;
}
