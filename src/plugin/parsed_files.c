/* SPDX-License-Identifier: Apache-2.0 */
/* parsed_files.c - parses each content of a plugin's large files once, and frees it outside the workers */
#include "plugin/parsed_files.h"

#include "base/log_record.h"

#include <internal/text.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#include <openssl/sha.h>
#include <string.h>

struct VmqParsedFile {
	const VmqFileFormat *format;
	char                *path;
	uint8_t              digest[SHA256_DIGEST_LENGTH]; /* of the content */
	void                *value;                        /* NULL: not parsed, or invalid */
	GError              *error;
	GPtrArray           *warnings; /* see log_record_warnings() */
	unsigned             n_refs;
};

/* One file in one start or reload. It has a reference to both versions. */
typedef struct {
	VmqParsedFile *earlier; /* NULL: no plugin has this path */
	VmqParsedFile *fresh;   /* it stays empty if the content is that of `earlier` */
	VmqParsedFile *result;  /* one of the two; NULL: the file was not read yet */
} Reading;

static GList *known;    /* each VmqParsedFile that has a reference, the newest first */
static GList *readings; /* of Reading, in the order in which they were listed */

static bool
is_version_of(const VmqParsedFile *file, const VmqFileFormat *format, const char *path)
{
	return file->format == format && g_str_equal(file->path, path);
}

static VmqParsedFile *
ref(VmqParsedFile *file)
{
	file->n_refs++;
	return file;
}

static void
clear_file(void *data)
{
	VmqParsedFile *file = data;

	g_clear_pointer(&file->value, file->format->free);
	g_clear_error(&file->error);
	g_ptr_array_unref(file->warnings);
	g_free(file->path);
}

void
vmq_parsed_file_unref(void *data)
{
	VmqParsedFile *file = data;

	if (--file->n_refs > 0)
		return;
	known = g_list_remove(known, file);
	if (file->value != NULL) {
		vmq_debug("files", "forgetting a version of %s", file->path);
		vmq_offload(clear_file, g_free, file);
	} else {
		clear_file(file);
		g_free(file);
	}
}

static Reading *
find_or_add_reading(const VmqFileFormat *format, const char *path)
{
	for (const GList *at = readings; at != NULL; at = at->next)
		if (is_version_of(((const Reading *) at->data)->fresh, format, path))
			return at->data;

	Reading *reading = g_new0(Reading, 1);

	for (const GList *at = known; at != NULL && reading->earlier == NULL; at = at->next)
		if (is_version_of(at->data, format, path))
			reading->earlier = ref(at->data);
	reading->fresh = g_new(VmqParsedFile, 1);
	*reading->fresh = (VmqParsedFile){.format = format,
	                                  .path = g_strdup(path),
	                                  .warnings = g_ptr_array_new_with_free_func(g_free),
	                                  .n_refs = 1};
	known = g_list_prepend(known, reading->fresh);
	readings = g_list_append(readings, reading);
	return reading;
}

/* Returns the version that has the present content. Changes no references, as any thread may call it. */
static VmqParsedFile *
read_file(VmqParsedFile *fresh, VmqParsedFile *earlier)
{
	g_autoptr(VmqText) text =
		vmq_text_load(fresh->path, VMQ_TEXT_PLAIN, VMQ_TEXT_MAX_BYTES, &fresh->error);

	if (text == NULL)
		return fresh;
	SHA256(vmq_text_get_raw(text).data, vmq_text_get_raw(text).size, fresh->digest);
	if (earlier != NULL && memcmp(earlier->digest, fresh->digest, sizeof(fresh->digest)) == 0) {
		log_repeat_warnings(earlier->warnings);
		return earlier;
	}
	vmq_debug("files", "parsing %s", fresh->path);
	log_record_warnings(fresh->warnings);
	fresh->value = fresh->format->parse(text, fresh->path, &fresh->error);
	log_record_warnings(NULL);
	return fresh;
}

static VmqParsedFile *
read_once(Reading *reading)
{
	if (reading->result == NULL)
		reading->result = read_file(reading->fresh, reading->earlier);
	return reading->result;
}

void
vmq_parsed_files_add(const VmqFileFormat *format, const char *path)
{
	find_or_add_reading(format, path);
}

bool
parsed_files_are_listed(void)
{
	return readings != NULL;
}

void
parsed_files_read(void)
{
	for (const GList *at = readings; at != NULL; at = at->next)
		read_once(at->data);
}

VmqParsedFile *
vmq_parsed_file_get(const VmqFileFormat *format, const char *path, GError **error)
{
	VmqParsedFile *file = read_once(find_or_add_reading(format, path));

	if (file->value != NULL)
		return ref(file);
	g_propagate_error(error, g_error_copy(file->error));
	return NULL;
}

const void *
vmq_parsed_file_get_value(const VmqParsedFile *file)
{
	return file->value;
}

static void
free_reading(void *data)
{
	Reading *reading = data;

	g_clear_pointer(&reading->earlier, vmq_parsed_file_unref);
	vmq_parsed_file_unref(reading->fresh);
	g_free(reading);
}

void
parsed_files_end(void)
{
	g_clear_list(&readings, free_reading);
}
