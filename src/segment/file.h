/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file.h - segments as files in a folder: NAME.seg, and NAME.new until it is whole and synced
 *
 * A function that fails sets `why` to a text with the path, which the caller frees.
 *
 * Threads: any that may block.
 */
#pragma once

#include <vibemq/segment.h>

/* For hash tables whose keys begin with a VmqSegmentName. */
guint    segment_name_hash(gconstpointer name);
gboolean segment_name_equal(gconstpointer a, gconstpointer b);

/* Whether `text` is what segment_name_print() gives, and then `suffix`. */
bool segment_name_parse(const char *text, const char *suffix, VmqSegmentName *name);

char *segment_file_path(const char *folder, const VmqSegmentName *name);

/* A folder that does not exist is empty. `tidies`: files that were not finished are removed. */
typedef void (*SegmentFileFunc)(const VmqSegmentName *name, uint64_t size, void *data);
bool segment_file_list(const char *folder, bool tidies, SegmentFileFunc func, void *data,
                       GError **error);

/* As vmq_shelf_put(), vmq_shelf_read() and vmq_shelf_get(). The first one creates the folder. */
VmqSegmentResult segment_file_write(const char *folder, const VmqSegmentName *name, GBytes *file,
                                    char **why);
VmqSegmentResult segment_file_read(const char *folder, const VmqSegmentName *name, uint64_t offset,
                                   GBytes **blocks, char **why);
VmqSegmentResult segment_file_get(const char *folder, const VmqSegmentName *name, GBytes **file,
                                  char **why);

/*
 * segment_file_write() in two steps, so that many files reach the disk together: their data is written in
 * parallel, and they share one commit of the file system and one sync of the folder. The caller sets `name`,
 * and passes each file that it has begun to segment_files_finish(), also after a failure.
 */
typedef struct {
	VmqSegmentName   name;
	int              fd;
	VmqSegmentResult result;
	char            *why;
} NewSegmentFile;

void segment_file_begin(const char *folder, NewSegmentFile *file, GBytes *content);
void segment_files_finish(const char *folder, NewSegmentFile *files, unsigned n);

/* Moves the file to the folder `aside`, or removes it if that is NULL. It need not exist. */
VmqSegmentResult segment_file_remove(const char *folder, const VmqSegmentName *name,
                                     const char *aside, char **why);
