/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h - segments as queues see them: on the shelf, or wherever a plugin keeps them
 *
 * Threads: any worker. A callback is called exactly once, on the worker that has asked, in a later turn.
 *          If the broker ends before that, `drop` is called instead, on any thread.
 */
#pragma once

#include <vibemq/loop.h>
#include <vibemq/segment.h>

/* VMQ_SEGMENTS_READ without a shelf and a plugin: a read then finds nothing. */
VmqSegmentsMode segments_get_mode(void);

/* The size of the disk that has the shelf; 0: there is none. */
uint64_t segments_get_disk_bytes(void);

/* Whether nine tenths of the shelf are used, not counting what awaits removal. */
bool segments_are_tight(void);

/* The same for the files that the inodes of its disk allow. */
bool segments_lack_inodes(void);

uint64_t segments_get_used_bytes(void); /* of the shelf, likewise */

/*
 * Uses are counted. One begins before segment_put(), or in the turn in which a session gets the name.
 * segment_release() takes effect when all that this worker has written until the end of this turn is safe
 * and on disk; never, if the journal is closed before. `is_private`: see VmqSegmentOps.
 */
void segment_use(const VmqSegmentName *name);
void segment_release(const VmqSegmentName *name, bool is_private);

void segment_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data,
                 VmqInvokeFunc drop);
void segment_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data,
                  VmqInvokeFunc drop);

/* For the daemon, on control: all sessions have been restored; the journal is about to be closed. */
void segments_start(void);
void segments_stop(void);
