/* SPDX-License-Identifier: Apache-2.0 */
/* counted_syncs.c - with this in LD_PRELOAD, each fdatasync() adds a byte to the file VMQ_SYNCS */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int tally = -1;

__attribute__((constructor)) static void
open_tally(void)
{
	const char *path = getenv("VMQ_SYNCS");

	if (path != NULL)
		tally = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
}

__attribute__((visibility("default"))) int
fdatasync(int fildes)
{
	if (write(tally, "", 1) != 1)
		abort();
	return (int) syscall(SYS_fdatasync, fildes);
}
