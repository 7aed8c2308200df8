/* SPDX-License-Identifier: Apache-2.0 */
/* hanging_disk.c - with this in LD_PRELOAD, no sync returns while the file $VMQ_HANG_WHILE exists */
#include <stdlib.h>
#include <unistd.h>

#include <vibemq/abi.h>

VMQ_EXPORT int
fdatasync(int fildes)
{
	const char *file = getenv("VMQ_HANG_WHILE");

	while (file != NULL && access(file, F_OK) == 0)
		usleep(50000);
	return fsync(fildes);
}
