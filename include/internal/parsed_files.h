/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parsed_files.h - large files that a plugin parses outside the workers; not installed
 *
 * A start or a reload reads each such file once. It parses the file only if no VmqParsedFile with the
 * same path and content exists, and otherwise repeats the warnings of that one. A reload does this
 * on a thread of its own, before any on_check, for the files that the plugins list.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include <vibemq/plugin.h>
#include <vibemq/text.h>

/* Both functions may run on any thread, so the result must depend only on the text and the path. */
typedef struct {
	void *(*parse)(VmqText *text, const char *path, GError **error); /* NULL with `error` */
	GDestroyNotify free;
} VmqFileFormat;

typedef struct VmqParsedFile VmqParsedFile;

/* Calls vmq_parsed_files_add() for each file of a checked section. Set it in init(). */
typedef void (*VmqListFilesFunc)(const VmqConf *section);
VMQ_EXPORT void vmq_parsed_files_set_lister(VmqHost *host, VmqListFilesFunc list);
VMQ_EXPORT void vmq_parsed_files_add(const VmqFileFormat *format, const char *path);

/*
 * Returns a new reference, or NULL with `error`. Only in on_check, init() and on_reload. A file that
 * was not listed is read and parsed now.
 */
VMQ_EXPORT VmqParsedFile *vmq_parsed_file_get(const VmqFileFormat *format, const char *path,
                                              GError **error);

/* Returns the result of parse(), which lives as long as the reference. */
VMQ_EXPORT const void *vmq_parsed_file_get_value(const VmqParsedFile *file);

/* A GDestroyNotify. After the last reference, the file is forgotten, and another thread frees it. */
VMQ_EXPORT void vmq_parsed_file_unref(void *file);

/* As vmq_conf_load(), for a text that was read already. Threads: any. */
VMQ_EXPORT VmqConf *vmq_conf_parse(const VmqText *text, const char *path, const VmqOption *options,
                                   GError **error);
