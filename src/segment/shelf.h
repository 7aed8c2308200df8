/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shelf.h - the segments on this node's disk, and their budget: vmq_shelf_*() of <vibemq/segment.h>
 *
 * One thread writes and removes files, and another one reads them. Each begins with its first job.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include <vibemq/segment.h>

VmqShelfKind shelf_get_kind(void);

/* As the functions of store.h. Any thread. */
uint64_t shelf_get_disk_bytes(void);
bool     shelf_is_tight(void);
bool     shelf_lacks_inodes(void);
uint64_t shelf_get_used_bytes(void);

/* Whether a segment awaits its removal. Does nothing if the shelf does not have it. */
void shelf_set_spent(const VmqSegmentName *name, bool is_spent);

/* Deals with the segments that are not keys of `used`, as VmqShelfKind says. NULL: none is. */
void shelf_tidy(GHashTable *used);

/* Before the plugins end: waits for the threads, and calls the callbacks that are still due. */
void shelf_close(void);
