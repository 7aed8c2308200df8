/* SPDX-License-Identifier: Apache-2.0 */
/* slow_segments.c - with this in LD_PRELOAD, each segment takes a second while the file $VMQ_SLOW_WHILE exists */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <vibemq/abi.h>

VMQ_EXPORT int
rename(const char *old, const char *new)
{
	const char *file = getenv("VMQ_SLOW_WHILE");

	if (file != NULL && strstr(new, ".seg") != NULL && access(file, F_OK) == 0)
		sleep(1);
	return renameat(AT_FDCWD, old, AT_FDCWD, new);
}
