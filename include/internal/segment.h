/* SPDX-License-Identifier: Apache-2.0 */
/* segment.h - additions to <vibemq/segment.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/segment.h>

/* The folder of `persist`, in which the shelf is; NULL: there is none. */
VMQ_EXPORT const char *vmq_shelf_get_parent(void);

/* In whole blocks of the disk; 0: the shelf does not have it. */
VMQ_EXPORT uint64_t vmq_shelf_get_size(const VmqSegmentName *name);

/* Whether so many more bytes leave the shelf well below the level at which queues lose messages. */
VMQ_EXPORT bool vmq_shelf_has_spare_room(uint64_t n_bytes);

/*
 * What an operator must do for the disk of this folder, which is full: a static text about space, or about inodes.
 * The verdict then names the same cause. Threads: any that may block.
 */
VMQ_EXPORT const char *vmq_shelf_explain_full(const char *path);

/* The shelf reads its files slowly in the background, and tells `func` each result. NULL ends that. */
typedef void (*VmqShelfScrubFunc)(const VmqSegmentName *name, VmqSegmentResult result,
                                  const char *why, void *data);

VMQ_EXPORT void vmq_shelf_watch_scrub(VmqShelfScrubFunc func, void *data);
