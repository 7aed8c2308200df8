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
	uint64_t n_inodes, n_free_inodes; /* 0 inodes: the file system has no such limit */
} Space;

Space space_measure(const char *path); /* all 0 if that fails */

/* How many more files segments may take, if `n_files` were removed. They leave some inodes to the journal. */
uint64_t space_count_files(const Space *space, uint64_t n_files);

bool space_is_out_of_inodes(void); /* at the last measurement */

#define SPACE_INODES_REMEDY \
	"remove other files, end abandoned sessions, or use a file system with more inodes"
