/* SPDX-License-Identifier: Apache-2.0 */
/* text_file.c - reads the bytes of a VmqText up to a limit, and says why a file cannot be read */
#include "base/text.h"

#include "base/text_priv.h"

#include <errno.h>
#include <fcntl.h>
#include <internal/text.h>
#include <sys/stat.h>
#include <unistd.h>

#define NO_MEMORY "it does not fit into memory"

/* More than anybody pastes into a terminal. Other devices tell no size, and may have no end. */
#define MAX_DEVICE_BYTES ((size_t) 1 << 20)

static VmqText *
refuse(const char *name, int code, const char *cause, GError **error)
{
	g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(code),
	            "cannot read \"%s\": %s", name, cause != NULL ? cause : g_strerror(code));
	return NULL;
}

static VmqText *
new_empty(const char *name, VmqTextFlags flags)
{
	VmqText *text = g_new0(VmqText, 1);

	text->name = g_strdup(name);
	text->flags = flags;
	return text;
}

VmqText *
vmq_text_new(VmqBytes content, const char *name, VmqTextFlags flags, GError **error)
{
	g_autoptr(VmqText) text = new_empty(name, flags);

	if (!text_buffer_try_resize(&text->raw, content.size + 1))
		return refuse(name, ENOMEM, NO_MEMORY, error);
	text_buffer_add(&text->raw, content.data, content.size);
	return text_decode(text, error) ? g_steal_pointer(&text) : NULL;
}

static VmqText *
refuse_size(const char *name, size_t limit, GError **error)
{
	unsigned         shift = limit % (1 << 20) == 0 ? 20 : limit % (1 << 10) == 0 ? 10 : 0;
	const char      *unit = shift == 20 ? "MiB" : shift == 10 ? "KiB" : "bytes";
	g_autofree char *cause = g_strdup_printf("it is larger than %zu %s", limit >> shift, unit);

	return refuse(name, EINVAL, cause, error);
}

VmqText *
vmq_text_read(int fd, const char *name, VmqTextFlags flags, size_t max_bytes, GError **error)
{
	g_autoptr(VmqText) text = new_empty(name, flags);
	TextBuffer *raw = &text->raw;
	size_t      limit = MIN(max_bytes > 0 ? max_bytes : G_MAXSIZE, G_MAXSSIZE / 4);
	struct stat status;

	if (fstat(fd, &status) != 0)
		return refuse(name, errno, NULL, error);

	bool     is_device = S_ISCHR(status.st_mode) || S_ISBLK(status.st_mode);
	uint64_t size = S_ISREG(status.st_mode) ? (uint64_t) status.st_size : 0;

	if (size > limit)
		return refuse_size(name, limit, error);
	if (is_device)
		limit = MIN(limit, MAX_DEVICE_BYTES);
	for (ssize_t n = -1; n != 0 && raw->size <= limit;) {
		/* One byte more shows whether the file ends, and another one is the NUL. */
		size_t room = MIN(MAX(raw->room * 2, MAX((size_t) size, 4094)), limit) + 2;

		if (raw->size + 1 >= raw->room && !text_buffer_try_resize(raw, room))
			return refuse(name, ENOMEM, NO_MEMORY, error);
		n = read(fd, raw->data + raw->size, raw->room - raw->size - 1);
		if (n < 0 && errno != EINTR)
			return refuse(name, errno, NULL, error);
		raw->size += (size_t) MAX(n, 0);
		raw->data[raw->size] = '\0';
	}
	if (raw->size > limit && is_device)
		return refuse(name, EINVAL, "it is a device: give the path of a regular file",
		              error);
	if (raw->size > limit)
		return refuse_size(name, limit, error);
	return text_decode(text, error) ? g_steal_pointer(&text) : NULL;
}

static _Thread_local GHashTable *known_files;

void
text_use_files(GHashTable *files)
{
	known_files = files;
}

static _Thread_local GPtrArray *replaced_files;

void
text_list_replaced(GPtrArray *paths)
{
	replaced_files = paths;
}

/*
 * Only a mount keeps a path to a file that has no link left. But /dev/fd/N can lead to such a file,
 * too, and some file systems count no links. Linux tells mounts apart since version 5.8.
 */
static bool
is_deleted_mount(int fd, const char *path)
{
	struct statx status;

	return statx(fd, path, AT_EMPTY_PATH, STATX_NLINK, &status) == 0 && status.stx_nlink == 0 &&
	       ((status.stx_attributes | ~status.stx_attributes_mask) & STATX_ATTR_MOUNT_ROOT) != 0;
}

char *
text_explain_deleted(const char *folder)
{
	if (!is_deleted_mount(AT_FDCWD, folder))
		return NULL;
	return g_strdup_printf("the mounted folder %s was deleted or replaced outside, so it looks "
	                       "empty: restart the container",
	                       folder);
}

static void
free_buffer(void *buffer)
{
	text_buffer_clear(buffer);
	g_free(buffer);
}

static void
remember(const VmqText *text)
{
	TextBuffer *copy = g_new0(TextBuffer, 1);

	text_buffer_add(copy, text->raw.data, text->raw.size);
	g_hash_table_insert(known_files, g_strdup(text->name),
	                    g_bytes_new_with_free_func(copy->data, copy->size, free_buffer, copy));
}

VmqText *
vmq_text_load(const char *path, VmqTextFlags flags, size_t max_bytes, GError **error)
{
	GBytes *known = known_files != NULL ? g_hash_table_lookup(known_files, path) : NULL;

	if (known != NULL && (max_bytes == 0 || g_bytes_get_size(known) <= max_bytes))
		return vmq_text_new(
			(VmqBytes){g_bytes_get_data(known, NULL), g_bytes_get_size(known)}, path,
			flags, error);

	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);

	if (fd < 0) {
		int              code = errno;
		g_autofree char *folder = g_path_get_dirname(path);
		g_autofree char *cause = code == EACCES ? vmq_text_explain_denial(path)
		                                        : text_explain_deleted(folder);

		return refuse(path, code, cause, error);
	}

	VmqText *text = vmq_text_read(fd, path, flags, max_bytes, error);

	if (replaced_files != NULL && is_deleted_mount(fd, "") &&
	    !g_ptr_array_find_with_equal_func(replaced_files, path, g_str_equal, NULL))
		g_ptr_array_add(replaced_files, g_strdup(path));
	close(fd);
	if (text != NULL && known_files != NULL)
		remember(text);
	return text;
}
