/* SPDX-License-Identifier: Apache-2.0 */

#include "tools/passwd/userfile.h"

#include "password/hash.h"
#include "password/passwd.h"
#include "common/wipe.h"

#include <internal/text.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* The kernel's limit, too. */
#define MAX_LINKS 40

struct UserFile {
	char      *path;   /* as the caller wrote it, for messages */
	int        folder; /* open and locked until userfile_free() */
	char      *name;   /* of the file in `folder` */
	uid_t      owner;  /* owner, group and mode are those that userfile_save() sets */
	gid_t      group;
	mode_t     mode;
	GPtrArray *lines; /* without line ends; they may contain plain passwords */
};

/* Reports errno. */
static bool
fail(GError **error, const char *verb, const char *path)
{
	int code = errno;

	g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(code), "cannot %s %s: %s", verb,
	            path, g_strerror(code));
	return false;
}

static UserFile *
userfile_new(const char *path)
{
	UserFile *file = g_new0(UserFile, 1);

	file->path = g_strdup(path);
	file->folder = -1;
	file->lines = g_ptr_array_new_with_free_func(wipe_free);
	return file;
}

void
userfile_free(UserFile *file)
{
	if (file == NULL)
		return;
	if (file->folder >= 0)
		close(file->folder);
	g_ptr_array_unref(file->lines);
	g_free(file->name);
	g_free(file->path);
	g_free(file);
}

/* ---- finding the file ---- */

/*
 * The state of a path lookup.
 *
 * Somebody who may write to a folder of the path, such as the broker, could replace a name in it by a link
 * to /etc/shadow at any time, and root would change that file. So each name is looked up once, in the
 * folder that was opened before it, and only links of root and of the caller are followed. Afterwards only
 * the open folder and the name in it are used, never the path.
 */
typedef struct {
	int      folder;  /* the last one that was reached, opened with O_PATH */
	char    *rest;    /* of the path, after `folder` */
	unsigned n_links; /* followed so far */
} Lookup;

static void
lookup_clear(Lookup *lookup)
{
	if (lookup->folder >= 0)
		close(lookup->folder);
	g_free(lookup->rest);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Lookup, lookup_clear)

static void
enter_folder(Lookup *lookup, int folder)
{
	if (lookup->folder >= 0)
		close(lookup->folder);
	lookup->folder = folder;
}

/* Takes over `rest`. An absolute path starts at the root folder. */
static void
set_rest(Lookup *lookup, char *rest)
{
	if (rest[0] == '/')
		enter_folder(lookup, open("/", O_PATH | O_DIRECTORY | O_CLOEXEC));
	g_free(lookup->rest);
	lookup->rest = rest;
}

/* Removes the next name from the rest of the path, and returns it; "." at the end. */
static char *
next_name(Lookup *lookup)
{
	const char *name = lookup->rest + strspn(lookup->rest, "/");
	size_t      length = strcspn(name, "/");
	char       *next = length > 0 ? g_strndup(name, length) : g_strdup(".");
	char       *rest = g_strdup(name + length + strspn(name + length, "/"));

	g_free(lookup->rest);
	lookup->rest = rest;
	return next;
}

/* `link` is the open link itself, so the link that is read is the one whose owner was checked. */
static bool
follow_link(Lookup *lookup, int link, const char *name, const struct stat *status, const char *path,
            GError **error)
{
	char target[PATH_MAX];

	if (status->st_uid != 0 && status->st_uid != geteuid()) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_PERM,
		            "%s: \"%s\" is a symbolic link of another user: it is not followed",
		            path, name);
		return false;
	}

	ssize_t length = readlinkat(link, "", target, sizeof(target) - 1);

	if (++lookup->n_links > MAX_LINKS)
		errno = ELOOP;
	if (length < 0 || lookup->n_links > MAX_LINKS)
		return fail(error, "read", path);
	target[length] = '\0';
	set_rest(lookup, lookup->rest[0] != '\0' ? g_strconcat(target, "/", lookup->rest, NULL)
	                                         : g_strdup(target));
	return true;
}

/*
 * Looks up a name that next_name() has returned. Then the lookup has entered that folder, or goes on with
 * the target of the link, or *is_found is set, because the name was the last one.
 */
static bool
look_up_name(Lookup *lookup, const char *name, bool *is_found, const char *path, GError **error)
{
	bool        is_last = lookup->rest[0] == '\0';
	int         fd = openat(lookup->folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	struct stat status;

	if (fd < 0 || fstat(fd, &status) < 0) {
		fail(error, "read", path);
		if (fd >= 0)
			close(fd);
		return false;
	}
	if (S_ISLNK(status.st_mode)) {
		bool followed = follow_link(lookup, fd, name, &status, path, error);

		close(fd);
		return followed;
	}
	*is_found = is_last;
	if (is_last)
		close(fd);
	else
		enter_folder(lookup, fd);
	return true;
}

/* Opens and locks the folder of the file. If `is_new`, the file itself need not exist. */
static bool
lock_folder(UserFile *file, bool is_new, GError **error)
{
	g_auto(Lookup) lookup = {.folder = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC)};
	bool is_found = false;

	set_rest(&lookup, g_strdup(file->path));
	while (!is_found) {
		g_free(file->name);
		file->name = next_name(&lookup);
		if (is_new && lookup.rest[0] == '\0')
			break;
		if (!look_up_name(&lookup, file->name, &is_found, file->path, error))
			return false;
	}
	file->folder = openat(lookup.folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (file->folder < 0)
		return fail(error, "open the folder of", file->path);
	if (flock(file->folder, LOCK_EX) < 0)
		return fail(error, "lock the folder of", file->path);
	return true;
}

/* ---- reading ---- */

static void
split_lines(UserFile *file, const char *text)
{
	while (*text != '\0') {
		size_t length = strcspn(text, "\n");

		g_ptr_array_add(file->lines, g_strndup(text, length));
		text += length + (text[length] == '\n' ? 1 : 0);
	}
}

static bool
read_lines(UserFile *file, int fd, GError **error)
{
	struct stat status;

	if (fstat(fd, &status) < 0)
		return fail(error, "read", file->path);
	if (!S_ISREG(status.st_mode)) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "%s is not a regular file",
		            file->path);
		return false;
	}
	file->owner = status.st_uid;
	file->group = status.st_gid;
	file->mode = status.st_mode & 0777;

	g_autoptr(VmqText) text =
		vmq_text_read(fd, file->path, VMQ_TEXT_PLAIN, VMQ_TEXT_MAX_BYTES, error);

	if (text != NULL)
		split_lines(file, (const char *) vmq_text_get(text).data);
	return text != NULL;
}

UserFile *
userfile_open(const char *path, GError **error)
{
	g_autoptr(UserFile) file = userfile_new(path);

	if (!lock_folder(file, false, error))
		return NULL;

	/* Without O_NONBLOCK, opening a named pipe would wait for a writer. */
	int fd = openat(file->folder, file->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0) {
		fail(error, "read", path);
		return NULL;
	}

	bool is_read = read_lines(file, fd, error);

	close(fd);
	return is_read ? g_steal_pointer(&file) : NULL;
}

UserFile *
userfile_create(const char *path, GError **error)
{
	g_autoptr(UserFile) file = userfile_new(path);
	struct stat status;

	if (!lock_folder(file, true, error))
		return NULL;
	file->owner = geteuid();
	file->group = getegid();
	file->mode = 0600;
	if (file->owner == 0) {
		/* The broker runs as another user, who owns the folder or is in its group. */
		if (fstat(file->folder, &status) < 0) {
			fail(error, "read the folder of", path);
			return NULL;
		}
		file->owner = status.st_uid;
		file->group = status.st_gid;
		file->mode = 0640;
	}
	if (fstatat(file->folder, file->name, &status, AT_SYMLINK_NOFOLLOW) == 0) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_EXIST,
		            "%s exists: leave out -c to keep its users, or remove the file first",
		            path);
		return NULL;
	}
	return g_steal_pointer(&file);
}

bool
userfile_is_for_root(const UserFile *file)
{
	return file->owner == 0 && file->group == 0;
}

/* ---- writing ---- */

static bool
write_all(int fd, const char *text, size_t size)
{
	while (size > 0) {
		ssize_t written = write(fd, text, size);

		if (written < 0 && errno != EINTR)
			return false;
		if (written > 0) {
			text += written;
			size -= (size_t) written;
		}
	}
	return true;
}

static bool
write_file(const UserFile *file, int fd, GError **error)
{
	struct stat status;

	/* Without privileges fchown() may fail even if it changes nothing. */
	if (fstat(fd, &status) < 0 ||
	    ((status.st_uid != file->owner || status.st_gid != file->group) &&
	     fchown(fd, file->owner, file->group) < 0))
		return fail(error, "set the owner of", file->path);
	if (fchmod(fd, file->mode) < 0)
		return fail(error, "set the mode of", file->path);
	for (guint i = 0; i < file->lines->len; i++) {
		const char *line = file->lines->pdata[i];

		if (!write_all(fd, line, strlen(line)) || !write_all(fd, "\n", 1))
			return fail(error, "write", file->path);
	}
	if (fsync(fd) < 0)
		return fail(error, "write", file->path);
	return true;
}

bool
userfile_save(UserFile *file, GError **error)
{
	g_autofree char *temporary = NULL;
	int              fd;

	do {
		g_free(temporary);
		temporary = g_strdup_printf("%s.%08x", file->name, g_random_int());
		fd = openat(file->folder, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	} while (fd < 0 && errno == EEXIST);
	if (fd < 0)
		return fail(error, "create a file beside", file->path);

	bool is_saved = write_file(file, fd, error);

	close(fd);
	if (is_saved && renameat(file->folder, temporary, file->folder, file->name) < 0)
		is_saved = fail(error, "replace", file->path);
	if (!is_saved) {
		unlinkat(file->folder, temporary, 0);
		return false;
	}
	if (fsync(file->folder) < 0) /* makes the new name durable */
		return fail(error, "write the folder of", file->path);
	return true;
}

/* ---- changes ---- */

static const char *
skip_spaces(const char *text)
{
	while (g_ascii_isspace(*text))
		text++;
	return text;
}

char *
userfile_find_line(const UserFile *file, const char *prefix)
{
	for (guint i = 0; i < file->lines->len; i++) {
		const char *line = skip_spaces(file->lines->pdata[i]);

		if (g_str_has_prefix(line, prefix))
			return g_strchomp(g_strdup(line));
	}
	return NULL;
}

void
userfile_add_line(UserFile *file, const char *line)
{
	g_ptr_array_add(file->lines, g_strdup(line));
}

void
userfile_remove_lines(UserFile *file, const char *prefix)
{
	for (guint i = file->lines->len; i-- > 0;)
		if (g_str_has_prefix(skip_spaces(file->lines->pdata[i]), prefix))
			g_ptr_array_remove_index(file->lines, i);
}

static bool
is_line_of(const char *line, const char *user)
{
	size_t length = strlen(user);

	/* With its spaces, so that a name that the broker refuses can be deleted. */
	if (!g_ascii_isspace(user[0]))
		line = skip_spaces(line);
	return strncmp(line, user, length) == 0 && *skip_spaces(line + length) == ':';
}

char *
userfile_get(const UserFile *file, const char *user)
{
	for (guint i = file->lines->len; i-- > 0;)
		if (is_line_of(file->lines->pdata[i], user))
			return g_strstrip(g_strdup(strchr(file->lines->pdata[i], ':') + 1));
	return NULL;
}

bool
userfile_remove(UserFile *file, const char *user)
{
	bool found = false;

	for (guint i = file->lines->len; i-- > 0;) {
		if (is_line_of(file->lines->pdata[i], user)) {
			g_ptr_array_remove_index(file->lines, i);
			found = true;
		}
	}
	return found;
}

static void
replace_line(UserFile *file, guint i, char *line)
{
	wipe_free(file->lines->pdata[i]);
	file->lines->pdata[i] = line;
}

void
userfile_set(UserFile *file, const char *user, const char *hash)
{
	char *line = g_strconcat(user, ":", hash, NULL);
	guint first = 0;

	while (first < file->lines->len && !is_line_of(file->lines->pdata[first], user))
		first++;
	userfile_remove(file, user); /* a repeated line would keep the old password */
	g_ptr_array_insert(file->lines, (gint) first, line);
}

/* Why the plain password of a line cannot be converted, to be freed; or NULL. */
static char *
find_fault(const char *user, const char *password, bool is_certain)
{
	char       *fault = passwd_find_name_fault(user);
	size_t      n = strlen(password);
	const char *odd =
		n > 0 && (g_ascii_isspace(password[0]) || g_ascii_isspace(password[n - 1]))
			? "a space at its beginning or end"
			: vmq_text_find_invisible(vmq_bytes(password));

	if (fault != NULL || odd == NULL || is_certain)
		return fault;
	return g_strdup_printf("the password has %s: remove it, or give --plain if it is meant",
	                       odd);
}

static bool
convert_line(UserFile *file, guint i, UserFileConversion *conversion, GError **error)
{
	const char *line = skip_spaces(file->lines->pdata[i]), *colon = strchr(line, ':');

	if (line[0] == '\0' || line[0] == '#')
		return true;
	if (colon == NULL || colon == line) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "the line is not user:password");
		return false;
	}

	char *trimmed = g_strdup(colon + 1);
	bool  is_known = hash_is_known(g_strstrip(trimmed));
	bool  is_doubtful = !is_known && !conversion->is_certain && hash_may_be_foreign(trimmed);

	wipe_free(trimmed);
	if (is_doubtful) {
		conversion->on_doubt(file->path, i + 1);
		conversion->n_doubtful++;
		return true;
	}
	if (is_known) {
		conversion->n_hashes++;
		return true;
	}

	g_autofree char *user = g_strchomp(g_strndup(line, (size_t) (colon - line)));
	g_autofree char *fault = find_fault(user, colon + 1, conversion->is_certain);
	g_autofree char *hash =
		fault == NULL ? conversion->make(user, colon + 1, conversion->data, error) : NULL;

	if (fault != NULL)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, fault);
	if (hash == NULL)
		return false;
	replace_line(file, i, g_strconcat(user, ":", hash, NULL));
	conversion->n_converted++;
	return true;
}

bool
userfile_convert(UserFile *file, UserFileConversion *conversion, GError **error)
{
	for (guint i = 0; i < file->lines->len; i++) {
		if (!convert_line(file, i, conversion, error)) {
			g_prefix_error(error, "%s:%u: ", file->path, i + 1);
			return false;
		}
	}
	return true;
}
