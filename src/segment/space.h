/* SPDX-License-Identifier: Apache-2.0 */
/*
 * space.h - the free bytes and inodes of a disk
 *
 * Threads: any; space_measure() may block.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	uint64_t all, free;
	uint64_t n_inodes, n_free_inodes; /* `n_inodes` is 0 if inodes are unlimited. */
} Space;

/* Measures the file system that contains `path`. On failure, all fields are 0. */
Space space_measure(const char *path);

/*
 * Returns how many files the disk has inodes for, if `n_files` existing ones were removed first.
 * This limits the files of long queues (segments), so it leaves a reserve for the journal.
 */
uint64_t space_count_files(const Space *space, uint64_t n_files);

/* Returns whether the last successful space_measure() found no free inode. */
bool space_is_out_of_inodes(void);

#define SPACE_INODES_REMEDY \
	"remove other files, end abandoned sessions, or use a file system with more inodes"
