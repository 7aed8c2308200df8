/* SPDX-License-Identifier: Apache-2.0 */
/* permissions.c - names the command that gives the data folder back to the broker's user */
#include "permissions.h"

#include <errno.h>
#include <glib.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <internal/text.h>
#include <vibemq/log.h>

/* What the broker uses in its folder. Other entries, such as lost+found, may belong to anybody. */
#define OWN_NAMES \
	"^(lock|\\d+\\.wal|history|damage|cluster|(aside-)?segments|(replica|stand-in)-.*)$"

char *
permissions_advise(const char *folder, const char *obstacle)
{
	g_autofree char *real = realpath(folder, NULL); /* chown -R follows no symbolic link */
	bool             is_hidden = real == NULL && errno == EACCES;
	g_autofree char *word = g_shell_quote(real != NULL ? real : folder);
	struct stat      status;

	if (is_hidden)
		return vmq_text_explain_denial(folder);
	if (real != NULL && stat(obstacle, &status) == 0 && status.st_uid == geteuid())
		return g_strdup_printf("run \"chmod -R u+rwX %s\"", word);
	/* The user is a number, because the host of a container does not know its name. */
	return g_strdup_printf("%srun \"chown -R %u:%u %s\" as root; for a container, do that "
	                       "with the folder or volume that is mounted there",
	                       real != NULL ? "" : "create the folder, and ", geteuid(), getegid(),
	                       word);
}

/* Returns whether it has logged the error. The broker's subfolders contain only files. */
static bool
report_below(const char *folder, const char *path, unsigned depth)
{
	g_autoptr(GDir) dir = depth < 2 ? g_dir_open(path, 0, NULL) : NULL;

	if (access(path, R_OK | W_OK) != 0 && errno == EACCES) {
		g_autofree char *remedy = permissions_advise(folder, path);

		vmq_error("persist", "the broker may not read and write %s: %s", path, remedy);
		return true;
	}
	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
		g_autofree char *entry = g_build_filename(path, name, NULL);

		if ((depth > 0 || g_regex_match_simple(OWN_NAMES, name, G_REGEX_RAW, 0)) &&
		    !g_str_equal(name, "lost+found") && report_below(folder, entry, depth + 1))
			return true;
	}
	return false;
}

void
permissions_report(const char *folder)
{
	report_below(folder, folder, 0);
}
