/* SPDX-License-Identifier: Apache-2.0 */
/* unpack.h - checks and prints the segments that belong to the current folder */
#pragma once

#include "journal/record.h"

typedef struct {
	const char *path;   /* of the current folder, for messages */
	bool        prints; /* the lines of each segment */
	unsigned    n_segments;
	unsigned    n_faults; /* each is reported on standard error */
} Unpacking;

/* Whether the folder is that of a node in a cluster, or of a replica: other nodes have segments, too. */
bool unpack_is_in_cluster(void);

/* Takes a RECORD_SEGMENT of this client's session. */
void unpack_segment(Unpacking *unpacking, const Record *segment, VmqBytes client_id);

/* For a folder without a journal: takes all segments that are directly in it. */
bool unpack_folder(Unpacking *unpacking, GError **error);
