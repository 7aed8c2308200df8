/* SPDX-License-Identifier: Apache-2.0 */
/*
 * host.h - what the engine for segments (replicator.h) needs from the plugin, or from the simulator
 *
 * None of these functions calls the replicator.
 */
#pragma once

#include "store/map.h"

#include <vibemq/segment.h>

#define WHOLE_FILE UINT64_MAX /* in place of an offset: the whole file */

typedef struct {
	/* The message may be lost, late or repeated. */
	void (*send)(void *data, uint64_t process, VmqBytes message);

	/* The process that has the disk of a member, which may be this one; 0: none is heard. */
	uint64_t (*find)(void *data, const MapMember *member, bool *is_stopping);

	/* The shelf. The first two are answered with replicator_answer(). */
	void (*load)(void *data, uint64_t ticket, const VmqSegmentName *name, uint64_t offset);
	void (*store)(void *data, uint64_t ticket, const VmqSegmentName *name, GBytes *file);
	void (*remove)(void *data, const VmqSegmentName *name);

	/*
	 * Answered with replicator_answer(). OK: replicator_use() was called for each name that any copy of this
	 * node's journal had at the time of this call, or that was on its way from there to another.
	 */
	void (*sync)(void *data, uint64_t ticket);

	void (*wake)(void *data); /* call replicator_run() soon */

	/* For the log and for counters. */
	void (*on_damaged)(void *data, const char *why);
	void (*on_repaired)(void *data, VmqSegmentResult result, const char *why);

	/* See <internal/segment.h>. */
	uint64_t (*get_size)(void *data, const VmqSegmentName *name);
	bool (*has_spare_room)(void *data, uint64_t n_bytes);

	/* Whether the member says that its disk is slow (failover/speed.h). It may be this node. */
	bool (*is_disk_slow)(void *data, const MapMember *member);

	/* For the log and a counter: another member is asked for the copy that this one still owes. */
	void (*on_late)(void *data, const char *node);
} ReplicatorOps;
