/* SPDX-License-Identifier: Apache-2.0 */
/* notify.c - reports the state of the broker to the service manager and in the status file */
#include "daemon/notify.h"

#include "base/log.h"

#include <glib/gstdio.h>

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

void
notify_send(const char *state)
{
	const char        *path = g_getenv("NOTIFY_SOCKET");
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	size_t             size = path != NULL ? strlen(path) : 0;

	if (size == 0 || size >= sizeof(to.sun_path))
		return;
	memcpy(to.sun_path, path, size);
	if (path[0] == '@')
		to.sun_path[0] = '\0'; /* the abstract namespace */

	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return;

	socklen_t to_size = (socklen_t) (G_STRUCT_OFFSET(struct sockaddr_un, sun_path) + size);
	ssize_t   sent =
		sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *) &to, to_size);

	(void) sent; /* the broker also works if the service manager does not listen */
	close(fd);
}

void
notify_reloading(void)
{
	g_autofree char *state = g_strdup_printf("RELOADING=1\nMONOTONIC_USEC=%" G_GINT64_FORMAT,
	                                         g_get_monotonic_time());

	notify_send(state);
}

void
notify_extend(unsigned timeout_ms)
{
	g_autofree char *state = g_strdup_printf("EXTEND_TIMEOUT_USEC=%" G_GUINT64_FORMAT,
	                                         (guint64) timeout_ms * 1000);

	notify_send(state);
}

static const char *status_file; /* interned, as reloads free the configuration */
static char       *last_line; /* of the status file; NULL: none was written */

/*
 * Writes another file and renames it, so that readers never see an incomplete line. All users may
 * read it, whatever the umask is: under systemd it is 0077.
 */
static void
write_file(const char *line)
{
	g_autoptr(GError) error = NULL;
	g_autofree char *next = g_strconcat(status_file, ".new", NULL);

	if (!g_file_set_contents(next, line, -1, &error))
		vmq_warn("broker", "the status_file cannot be written and is out of date: %s",
		         error->message);
	else if (g_chmod(next, 0644) != 0 || g_rename(next, status_file) != 0)
		vmq_warn("broker", "the status_file %s cannot be written and is out of date: %s",
		         status_file, g_strerror(errno));
}

void
notify_set_file(const char *path)
{
	if (g_strcmp0(path, status_file) == 0)
		return;
	if (status_file != NULL)
		g_unlink(status_file);
	status_file = g_intern_string(path);
	if (status_file != NULL && last_line != NULL)
		write_file(last_line);
}

void
notify_status(const char *status)
{
	g_autofree char *state = g_strdup_printf("STATUS=%s", status != NULL ? status : "");
	g_autofree char *line = g_strdup_printf("%s\n", status != NULL ? status : "");

	notify_send(state);
	g_free(last_line);
	last_line = status != NULL ? g_strdup(line) : NULL;
	if (status_file == NULL)
		return;
	if (status == NULL)
		g_unlink(status_file);
	else
		write_file(line);
}
