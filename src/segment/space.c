/* SPDX-License-Identifier: Apache-2.0 */
/* space.c - the free bytes and inodes of a disk */
#include "segment/space.h"

#include <stdatomic.h>
#include <sys/statvfs.h>

#include <internal/segment.h>

/* Segments leave so many inodes to the journal and the replicas, or this part of all if that is less. */
#define LEFT_INODES  4096
#define LEFT_DIVISOR 8

static atomic_bool is_out_of_inodes;

Space
space_measure(const char *path)
{
	struct statvfs status;

	if (statvfs(path, &status) != 0)
		return (Space){0};
	is_out_of_inodes = status.f_files != 0 && status.f_favail == 0;
	return (Space){(uint64_t) status.f_blocks * status.f_frsize,
	               (uint64_t) status.f_bavail * status.f_frsize, status.f_files,
	               status.f_favail};
}

uint64_t
space_count_files(const Space *space, uint64_t n_files)
{
	uint64_t room = space->n_free_inodes + n_files;
	uint64_t left = MIN(LEFT_INODES, space->n_inodes / LEFT_DIVISOR);

	return space->n_inodes != 0 ? room - MIN(room, left) : UINT64_MAX;
}

bool
space_is_out_of_inodes(void)
{
	return is_out_of_inodes;
}

const char *
vmq_shelf_explain_full(const char *path)
{
	space_measure(path);
	return is_out_of_inodes ? "The disk has no free inodes: remove some files, however small"
	                        : "Free some space";
}
