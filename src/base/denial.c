/* SPDX-License-Identifier: Apache-2.0 */
/* denial.c - finds the folder or file that keeps this process from reading a path */
#include <internal/text.h>

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* As many symbolic links as Linux follows. */
#define MAX_LINKS 40

/*
 * The longest beginning of the path that can be looked at, with symbolic links followed as far as
 * possible. `is_whole` says whether that is the file itself; otherwise it is a closed folder.
 */
static char *
find_obstacle(const char *path, bool *is_whole)
{
	char       *at = g_strdup(path);
	struct stat status;

	*is_whole = stat(path, &status) == 0;
	for (unsigned n_links = 0; stat(at, &status) != 0 && errno == EACCES;) {
		g_autofree char *folder = g_path_get_dirname(at);
		g_autofree char *target = g_file_read_link(at, NULL);

		if (g_str_equal(folder, at) || (target != NULL && ++n_links > MAX_LINKS))
			break;
		g_free(at);
		if (target == NULL)
			at = g_steal_pointer(&folder);
		else if (g_path_is_absolute(target))
			at = g_steal_pointer(&target);
		else
			at = g_build_filename(folder, target, NULL);
	}
	return at;
}

char *
vmq_text_explain_denial(const char *path)
{
	bool             is_whole;
	g_autofree char *found = find_obstacle(path, &is_whole);
	g_autofree char *real = realpath(found, NULL);
	const char      *name = real != NULL ? real : found;
	g_autofree char *word = g_shell_quote(name);
	struct stat      status = {0};

	stat(name, &status);

	const char      *right = !is_whole ? "x" : S_ISDIR(status.st_mode) ? "rx" : "r";
	g_autofree char *remedy = NULL;

	/* Users and groups are numbers, because the host of a container does not know their names. */
	if (status.st_uid == geteuid())
		remedy = g_strdup_printf("run \"chmod u+%s %s\"", right, word);
	else if (!is_whole && (status.st_mode & 0777) == 0) /* as ProtectHome of systemd hides it */
		remedy = g_strdup("move the file out of it");
	else if (status.st_gid != 0 && (status.st_mode & (is_whole ? S_IRGRP : S_IXGRP)) != 0)
		remedy = g_strdup_printf("add the user to the group %u, which has access, and "
		                         "start again",
		                         status.st_gid);
	else
		remedy = g_strdup_printf("run \"chgrp %u %s && chmod g+%s %s\"", getegid(), word,
		                         right, word);
	if (is_whole)
		return g_strdup_printf("%s; to let the user %u read it, %s", g_strerror(EACCES),
		                       geteuid(), remedy);
	return g_strdup_printf("%s; the folder %s is closed to the user %u: %s; further folders on "
	                       "the way, also behind symbolic links, may need the same",
	                       g_strerror(EACCES), name, geteuid(), remedy);
}
