/* SPDX-License-Identifier: Apache-2.0 */
/* user_socket.c - where a broker that is started by hand has its control socket */
#include <errno.h>
#include <internal/user_socket.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define FILE_NAME "/control.sock"

/* Returns why the folder must not be used, or NULL. */
static const char *
find_fault(const char *folder, const struct stat *status)
{
	if (!S_ISDIR(status->st_mode))
		return "is a link or a file instead of a folder";
	if (status->st_uid != geteuid())
		return "belongs to another user";
	if ((status->st_mode & (S_IRWXG | S_IRWXO)) != 0)
		return "is open to other users";
	if (strlen(folder) + sizeof(FILE_NAME) > sizeof(((struct sockaddr_un *) 0)->sun_path))
		return "is too long a path for a socket";
	return NULL;
}

char *
user_socket_get_path(bool creates, GError **error)
{
	const char      *parent = g_getenv("TMPDIR");
	g_autofree char *folder = g_strdup_printf(
		"%s/vibemq-%u", parent != NULL && *parent == '/' ? parent : "/tmp", geteuid());
	struct stat status;

	if ((creates && mkdir(folder, S_IRWXU) != 0 && errno != EEXIST) ||
	    lstat(folder, &status) != 0) {
		int code = errno;

		g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(code),
		            "cannot %s %s: %s", creates ? "create" : "read", folder,
		            g_strerror(code));
		return NULL;
	}

	const char *fault = find_fault(folder, &status);

	if (fault != NULL) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "%s %s", folder, fault);
		return NULL;
	}
	return g_strconcat(folder, FILE_NAME, NULL);
}
