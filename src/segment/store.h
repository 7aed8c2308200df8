/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h - the interface through which queues write, read and release segments
 *
 * A *segment* is an immutable file that holds a part of a long message queue. Calls go to the local
 * segment store (shelf.h), unless a plugin has taken the segments over to replicate them. The
 * *journal* is the broker's write-ahead log of sessions and messages. It refers to segments by
 * name.
 *
 * Threads: any worker thread. A callback is called exactly once, on the calling thread, in a later
 * turn of its event loop. If the broker ends before that, `drop` is called instead, on any thread.
 */
#pragma once

#include <vibemq/loop.h>
#include <vibemq/segment.h>

/*
 * Returns whether queues may write segments, only read them, or only keep their names. With neither
 * a local store nor a plugin, the mode is VMQ_SEGMENTS_READ, and every read fails.
 */
VmqSegmentsMode segments_get_mode(void);

/* Returns the total size of the local store's disk, or 0 if there is no local store. */
uint64_t segments_get_disk_bytes(void);

/*
 * Returns whether segments take more than nine tenths of the bytes that they may use on this disk.
 * Segments that await removal do not count, nor does a disk that other files have filled.
 */
bool segments_are_tight(void);

/* Returns whether segments take more than nine tenths of the inodes that they may use. */
bool segments_lack_inodes(void);

/* Returns the bytes of the segments on this disk, without those that await removal. */
uint64_t segments_get_used_bytes(void);

/*
 * Takes a reference to a segment, which keeps its file from being deleted. Call it before
 * segment_put(), or in the same turn of the event loop in which a session gets the segment's name.
 */
void segment_use(const VmqSegmentName *name);

/*
 * Drops a reference. This takes effect only when all that this thread writes to the journal until
 * the end of this turn is committed and on disk, so that a restart misses no file. If the journal
 * is closed first, the file stays. `is_private` says that no other node's journal has ever named
 * the segment, so its copies can be deleted at once.
 */
void segment_release(const VmqSegmentName *name, bool is_private);

void segment_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data,
                 VmqInvokeFunc drop);
void segment_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data,
                  VmqInvokeFunc drop);

/*
 * The daemon calls these on the control (main) thread: segments_start() when all sessions have been
 * restored, and segments_stop() just before it closes the journal.
 */
void segments_start(void);
void segments_stop(void);
