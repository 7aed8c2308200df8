/* SPDX-License-Identifier: Apache-2.0 */
/* file_watch.c - reloads the configuration when one of the watch_files has changed */
#include "daemon/file_watch.h"

#include "daemon/drain.h"

#include <vibemq/loop.h>

#include <sys/stat.h>

/* How the files were at one time. It belongs to one thread at a time. */
typedef struct {
	char   **paths;
	char   **marks;      /* one for each file, which differs if the file does */
	int64_t *changed_us; /* since 1970 */
} Look;

static struct {
	void (*reload)(void);
	VmqTimer *timer; /* NULL: it has not started, or has stopped */
	unsigned  interval_ms;
	int64_t   read_us;
	char    **paths;
	char    **loaded, **last; /* marks; NULL: these paths were not looked at yet */
	bool      is_looking;
} watch;

static bool
are_equal(char **a, char **b)
{
	return a != NULL && g_strv_equal((const char *const *) a, (const char *const *) b);
}

static void
look_at_files(void *data)
{
	Look *look = data;

	for (unsigned i = 0; look->paths[i] != NULL; i++) {
		struct stat status;

		if (stat(look->paths[i], &status) != 0)
			status = (struct stat){0};
		look->changed_us[i] = (int64_t) status.st_ctim.tv_sec * G_USEC_PER_SEC +
		                      status.st_ctim.tv_nsec / 1000;
		look->marks[i] =
			g_strdup_printf("%ju %jd %jd", (uintmax_t) status.st_ino,
		                        (intmax_t) status.st_size, (intmax_t) look->changed_us[i]);
	}
}

static void
take_first_look(const Look *look)
{
	watch.loaded = g_strdupv(look->marks);

	/* The times of files come from a coarse clock, which is up to 10 ms behind. */
	for (unsigned i = 0; look->paths[i] != NULL; i++)
		if (look->changed_us[i] >= watch.read_us - 10000)
			*watch.loaded[i] = '\0';
}

static void
take_look(const Look *look)
{
	bool     is_steady = are_equal(watch.last, look->marks);
	unsigned i = 0;

	if (watch.loaded == NULL)
		take_first_look(look);
	g_strfreev(watch.last);
	watch.last = g_strdupv(look->marks);

	/* A reload would let clients in again. */
	if (!is_steady || are_equal(watch.loaded, look->marks) || drain_is_on())
		return;
	while (g_str_equal(watch.loaded[i], look->marks[i]))
		i++;
	vmq_info("broker", "%s has changed: the configuration is read again", look->paths[i]);

	/* Also if it fails: only another change can help. */
	g_strfreev(watch.loaded);
	watch.loaded = g_strdupv(look->marks);
	watch.reload();
}

static void
on_looked(void *data)
{
	Look *look = data;

	watch.is_looking = false;
	if (watch.timer != NULL) {
		vmq_timer_set(watch.timer, watch.interval_ms);
		if (are_equal(watch.paths, look->paths))
			take_look(look);
	}
	g_strfreev(look->paths);
	g_strfreev(look->marks);
	g_free(look->changed_us);
	g_free(look);
}

static void
on_timer(void *unused)
{
	unsigned n = g_strv_length(watch.paths);

	(void) unused;
	if (n == 0 || watch.is_looking)
		return;

	Look *look = g_new(Look, 1);

	*look = (Look){g_strdupv(watch.paths), g_new0(char *, n + 1), g_new(int64_t, n)};
	watch.is_looking = true;
	vmq_offload(look_at_files, on_looked, look);
}

static void
forget(void)
{
	g_clear_pointer(&watch.paths, g_strfreev);
	g_clear_pointer(&watch.loaded, g_strfreev);
	g_clear_pointer(&watch.last, g_strfreev);
}

void
file_watch_note_reading(void)
{
	watch.read_us = g_get_real_time();
}

void
file_watch_apply(const Settings *settings, void (*reload)(void))
{
	unsigned n = vmq_conf_length(settings->watch_files);
	g_auto(GStrv) paths = g_new0(char *, n + 1);

	for (unsigned i = 0; i < n; i++)
		paths[i] = g_strdup(vmq_conf_scalar(vmq_conf_at(settings->watch_files, i)));
	if (!are_equal(watch.paths, paths)) {
		forget();
		watch.paths = g_steal_pointer(&paths);
	}
	if (watch.timer == NULL)
		watch.timer = vmq_timer_new(on_timer, NULL);
	watch.reload = reload;
	watch.interval_ms = settings->watch_interval_ms;
	on_timer(NULL);
}

void
file_watch_stop(void)
{
	g_clear_pointer(&watch.timer, vmq_timer_free);
	forget();
}
