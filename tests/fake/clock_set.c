/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clock_set.c - with this in LD_PRELOAD, a test sets the wall clock of a program while that runs
 *
 * $VMQ_CLOCK_OFFSET names a symbolic link, whose text is the offset in seconds.
 */
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include <vibemq/abi.h>

static time_t
read_offset_s(void)
{
	const char *path = getenv("VMQ_CLOCK_OFFSET");
	char        text[32] = "";

	if (path == NULL || readlink(path, text, sizeof(text) - 1) < 0)
		return 0;
	return (time_t) strtoll(text, NULL, 10);
}

/* The header has reserved names for the parameters. */
VMQ_EXPORT int /* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
clock_gettime(clockid_t clock, struct timespec *now)
{
	int result = (int) syscall(SYS_clock_gettime, clock, now);

	if (clock == CLOCK_REALTIME)
		now->tv_sec += read_offset_s();
	return result;
}

/* g_get_real_time() uses this one. */
VMQ_EXPORT int /* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
gettimeofday(struct timeval *now, void *zone)
{
	struct timespec exact;
	int             result = clock_gettime(CLOCK_REALTIME, &exact);

	(void) zone;
	*now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
	return result;
}

/* OpenSSL uses this one. */
VMQ_EXPORT time_t /* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
time(time_t *now)
{
	struct timespec exact;

	clock_gettime(CLOCK_REALTIME, &exact);
	if (now != NULL)
		*now = exact.tv_sec;
	return exact.tv_sec;
}
