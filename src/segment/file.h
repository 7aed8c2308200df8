/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file.h - reads and writes segments as files in a folder
 *
 * A *segment* is an immutable file that holds a part of a long message queue. It consists of blocks
 * with checksums (block.h). It is written as NAME.new, and renamed to NAME.seg when it is complete
 * and synced.
 *
 * A function that fails sets `why` to an error message with the path, which the caller frees.
 *
 * Threads: any that may block.
 */
#pragma once

#include <vibemq/segment.h>

/* These are the functions for a GHashTable whose keys begin with a VmqSegmentName. */
guint    segment_name_hash(gconstpointer name);
gboolean segment_name_equal(gconstpointer a, gconstpointer b);

/* Parses a hexadecimal segment name followed by `suffix`. Returns false for any other text. */
bool segment_name_parse(const char *text, const char *suffix, VmqSegmentName *name);

char *segment_file_path(const char *folder, const VmqSegmentName *name);

/*
 * segment_file_list() calls `func` for each segment in the folder. A missing folder counts as
 * empty. If `tidies` is set, unfinished files are removed.
 */
typedef void (*SegmentFileFunc)(const VmqSegmentName *name, uint64_t size, void *data);
bool segment_file_list(const char *folder, bool tidies, SegmentFileFunc func, void *data,
                       GError **error);

/* Checks, writes and syncs a whole segment. Creates the folder if it is missing. */
VmqSegmentResult segment_file_write(const char *folder, const VmqSegmentName *name, GBytes *file,
                                    char **why);

/* Reads and checks the block at `offset`, and further ones within VMQ_SEGMENT_READ_BYTES. */
VmqSegmentResult segment_file_read(const char *folder, const VmqSegmentName *name, uint64_t offset,
                                   GBytes **blocks, char **why);

/* Reads and checks a whole segment. */
VmqSegmentResult segment_file_get(const char *folder, const VmqSegmentName *name, GBytes **file,
                                  char **why);

/*
 * The next two functions split segment_file_write() into two steps, so that many files share one
 * commit of the file system and one sync of the folder. The caller sets `name`, and passes each
 * file that it has begun to segment_files_finish(), even after a failure.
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
