/* SPDX-License-Identifier: Apache-2.0 */
#include "common/file.h"

#include <internal/text.h>
#include <vibemq/log.h>

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

/* What the operator can do about a file that cannot be opened. */
static const char *
find_remedy(const char *path, int code, const char *if_missing)
{
	if (code == EISDIR)
		return "give the path of a file in it";
	if (!g_path_is_absolute(path))
		return "give the absolute path, because a relative one starts at the broker's "
		       "working directory";
	return if_missing;
}

/* A node that restarts itself is given the files that it had read, also those that are gone. */
static bool
is_inherited(const char *path)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, VMQ_TEXT_MAX_BYTES, NULL);

	return text != NULL;
}

/*
 * Errors name the line of the configuration that names the file. Only regular files are accepted: the
 * broker would wait forever for the end of a pipe, and a device may have no end.
 */
bool
file_check(const VmqConf *conf, const char *key, const char *if_missing, GError **error)
{
	const char *path = vmq_conf_get_string(conf, key);
	struct stat status;
	int         code = 0;

	if (path == NULL)
		return true;
	if (access(path, R_OK) != 0 || stat(path, &status) != 0)
		code = errno;
	else if (S_ISDIR(status.st_mode))
		code = EISDIR;

	if (code != 0 && is_inherited(path))
		return true;

	g_autofree char *denial = code == EACCES ? vmq_text_explain_denial(path) : NULL;

	if (denial != NULL)
		vmq_conf_set_error(conf, error, key, "cannot read \"%s\": %s", path, denial);
	else if (code != 0)
		vmq_conf_set_error(conf, error, key, "cannot read \"%s\": %s; %s", path,
		                   g_strerror(code), find_remedy(path, code, if_missing));
	else if (!S_ISREG(status.st_mode))
		vmq_conf_set_error(conf, error, key,
		                   "\"%s\" is a pipe or a device: give the path of a regular file",
		                   path);
	else if (status.st_size > (off_t) VMQ_TEXT_MAX_BYTES)
		vmq_conf_set_error(conf, error, key, "\"%s\" is larger than %zu MiB", path,
		                   VMQ_TEXT_MAX_BYTES >> 20);
	else
		return true;
	return false;
}

void
file_warn_if_public(const char *path)
{
	struct stat status;

	if (stat(path, &status) == 0 && (status.st_mode & S_IROTH) != 0)
		vmq_warn("auth",
		         "all users of this machine can read %s: chmod o-r it, and chgrp it to the "
		         "broker's group",
		         path);
}

uint32_t
file_digest(const char *path)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, VMQ_TEXT_MAX_BYTES, NULL);
	g_autoptr(GChecksum) checksum = g_checksum_new(G_CHECKSUM_SHA256);
	uint32_t words[8];
	gsize    size = sizeof(words);

	for (VmqTextLine line; text != NULL && vmq_text_next(text, &line);)
		g_checksum_update(checksum, (const guchar *) line.text, (gssize) line.size + 1);
	g_checksum_get_digest(checksum, (guint8 *) words, &size);
	return GUINT32_FROM_BE(words[0]);
}
