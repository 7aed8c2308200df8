/* SPDX-License-Identifier: Apache-2.0 */
/* control_group.c - reads the limits of control groups */
#include "base/control_group.h"

#include <glib.h>

#include <stdbool.h>
#include <string.h>
#include <unistd.h>

/* Reads the limit of one group from the files in its folder. */
typedef uint64_t (*ReadLimit)(const char *folder);

static _Thread_local bool has_failed; /* see control_group_has_failed() */

/* The text of a file; empty if it cannot be read. */
static char *
read_file(const char *folder, const char *name)
{
	g_autofree char *path = g_build_filename(folder, name, NULL);
	char            *text = NULL;
	g_autoptr(GError) error = NULL;

	if (g_file_get_contents(path, &text, NULL, &error))
		return text;
	has_failed |= error->code != G_FILE_ERROR_NOENT && error->code != G_FILE_ERROR_ACCES &&
	              error->code != G_FILE_ERROR_PERM;
	return g_strdup("");
}

/*
 * The lowest limit of a group and the groups above it. In a container, the container's own group
 * may be mounted at the top while `path` is still that of the host. Then only the top exists.
 */
static uint64_t
lowest_on_path(const char *mount, const char *path, ReadLimit read)
{
	g_autofree char *group = g_build_filename(mount, path, NULL);
	uint64_t         lowest = CONTROL_GROUP_NO_LIMIT;

	while (strlen(group) >= strlen(mount)) {
		uint64_t limit = read(group);

		lowest = MIN(lowest, limit);
		*strrchr(group, '/') = '\0';
	}
	return lowest;
}

/* `controller` is the name that version 1 has for the resource. */
static uint64_t
find_limit(const char *root, const char *controller, ReadLimit read_v1, ReadLimit read_v2)
{
	g_autofree char *text = read_file(root, "proc/self/cgroup");
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
	uint64_t lowest = CONTROL_GROUP_NO_LIMIT;

	for (char **line = lines; *line != NULL; line++) {
		/* "0::/path" in version 2; "4:cpu,cpuacct:/path", for example, in version 1. */
		g_auto(GStrv) parts = g_strsplit(*line, ":", 3);

		if (g_strv_length(parts) != 3 || strstr(parts[2], "/..") != NULL)
			continue;

		g_auto(GStrv) controllers = g_strsplit(parts[1], ",", -1);
		bool is_v1 = g_strv_contains((const char *const *) controllers, controller);

		if (!is_v1 && !g_str_equal(parts[0], "0"))
			continue;

		g_autofree char *mount =
			g_build_filename(root, "sys/fs/cgroup", is_v1 ? controller : NULL, NULL);
		uint64_t limit = lowest_on_path(mount, parts[2], is_v1 ? read_v1 : read_v2);

		lowest = MIN(lowest, limit);
	}
	return lowest;
}

/* ---- memory ---- */

static uint64_t
read_bytes(const char *folder, const char *name)
{
	g_autofree char *text = read_file(folder, name);
	uint64_t         bytes = g_ascii_strtoull(text, NULL, 10);

	/* Without a limit version 2 says "max", and version 1 a number of nearly 2^63. */
	return !g_ascii_isdigit(*text) || bytes >= UINT64_C(1) << 62 ? CONTROL_GROUP_NO_LIMIT
	                                                             : bytes;
}

static uint64_t
read_memory_v1(const char *folder)
{
	return read_bytes(folder, "memory.limit_in_bytes");
}

/* Above memory.high the kernel slows the group down until it hardly runs. */
static uint64_t
read_memory_v2(const char *folder)
{
	uint64_t high = read_bytes(folder, "memory.high"), max = read_bytes(folder, "memory.max");

	return MIN(high, max);
}

/*
 * Proxmox limits a group that its container cannot see. Only the meminfo of lxcfs shows that, by
 * having less than the kernel. The margin is for a virtual machine whose size is just changing.
 */
static uint64_t
read_meminfo(const char *root)
{
	g_autofree char *text = read_file(root, "proc/meminfo");
	const char      *total = strstr(text, "MemTotal:");
	uint64_t         bytes =
                total != NULL ? g_ascii_strtoull(strchr(total, ':') + 1, NULL, 10) * 1024 : 0;
	uint64_t kernel = (uint64_t) sysconf(_SC_PHYS_PAGES) * (uint64_t) sysconf(_SC_PAGESIZE);

	return bytes != 0 && bytes < kernel / 100 * 99 ? bytes : CONTROL_GROUP_NO_LIMIT;
}

uint64_t
control_group_memory(const char *root)
{
	has_failed = false;

	uint64_t group = find_limit(root, "memory", read_memory_v1, read_memory_v2);
	uint64_t shown = read_meminfo(root);

	return MIN(group, shown);
}

bool
control_group_has_failed(void)
{
	return has_failed;
}

/* ---- CPU time ---- */

/*
 * The group may use `quota_us` of CPU time in each `period_us`. A quota of -1 or "max" is no limit.
 */
static uint64_t
to_cores(gint64 quota_us, gint64 period_us)
{
	if (quota_us <= 0 || period_us <= 0)
		return CONTROL_GROUP_NO_LIMIT;
	return (uint64_t) ((quota_us - 1) / period_us) + 1;
}

static uint64_t
read_cores_v1(const char *folder)
{
	g_autofree char *quota = read_file(folder, "cpu.cfs_quota_us");
	g_autofree char *period = read_file(folder, "cpu.cfs_period_us");

	return to_cores(g_ascii_strtoll(quota, NULL, 10), g_ascii_strtoll(period, NULL, 10));
}

/* "150000 100000", or "max 100000" */
static uint64_t
read_cores_v2(const char *folder)
{
	g_autofree char *text = read_file(folder, "cpu.max");
	char            *period = NULL;
	gint64           quota_us = g_ascii_strtoll(text, &period, 10);

	return to_cores(quota_us, g_ascii_strtoll(period, NULL, 10));
}

uint64_t
control_group_cores(const char *root)
{
	return find_limit(root, "cpu", read_cores_v1, read_cores_v2);
}

unsigned
control_group_usable_cores(void)
{
	return (unsigned) MIN(g_get_num_processors(), control_group_cores("/"));
}
