/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shelf.h - the local segment store
 *
 * A *segment* is an immutable file that holds a part of a long message queue. The *shelf* keeps
 * these files on this node's disk, and limits their bytes and inodes. Its public functions are
 * vmq_shelf_*() in <vibemq/segment.h>; this header has those that only the broker calls.
 *
 * One background thread writes and removes files, and another one reads them. Each is started when
 * it is first needed.
 *
 * Threads: the control (main) thread, unless a function says otherwise.
 */
#pragma once

#include "segment/space.h"

#include <vibemq/segment.h>

VmqShelfKind shelf_get_kind(void);

/* Returns the last measurement of the disk, which is a few seconds old at most. All 0: there is none. */
Space shelf_get_space(void);

/*
 * These four return the size of the disk, whether segments have nearly used up their bytes or their
 * inodes, and the bytes in use. store.h has the details. Any thread may call them.
 */
uint64_t shelf_get_disk_bytes(void);
bool     shelf_is_tight(void);
bool     shelf_lacks_inodes(void);
uint64_t shelf_get_used_bytes(void);

/*
 * Marks a segment as awaiting removal, or as needed again. A marked one does not count as used
 * space. Does nothing if the shelf does not have the segment.
 */
void shelf_set_spent(const VmqSegmentName *name, bool is_spent);

/*
 * Cleans up after the start. Each segment whose name is not a key of `used` is removed, set aside
 * or kept, depending on the VmqShelfKind. NULL stands for an empty table.
 */
void shelf_tidy(GHashTable *used);

/* If this segment has no file, reports that like a finding of the scrub, which reads only files. */
void shelf_expect(const VmqSegmentName *name);

/*
 * Waits for the background threads, and calls all pending callbacks with a failure. Call it before
 * the plugins end, as the callbacks may be theirs.
 */
void shelf_close(void);
