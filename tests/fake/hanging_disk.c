/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hanging_disk.c - with this in LD_PRELOAD, no sync returns while the file $VMQ_HANG_WHILE exists, and no segment
 * is finished while $VMQ_HANG_SEGMENTS_WHILE does
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <vibemq/abi.h>

static void
hang(const char *variable)
{
	const char *file = getenv(variable);

	while (file != NULL && access(file, F_OK) == 0)
		usleep(50000);
}

VMQ_EXPORT int
fdatasync(int fildes)
{
	hang("VMQ_HANG_WHILE");
	return fsync(fildes);
}

VMQ_EXPORT int
rename(const char *old, const char *new)
{
	if (strstr(new, ".seg") != NULL)
		hang("VMQ_HANG_SEGMENTS_WHILE");
	return renameat(AT_FDCWD, old, AT_FDCWD, new);
}
