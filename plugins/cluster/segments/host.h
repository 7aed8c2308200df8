/* SPDX-License-Identifier: Apache-2.0 */
/*
 * host.h - the callbacks through which the segment replicator (replicator.h) does its I/O
 *
 * A *segment* is an immutable file that holds a part of a long message queue. The *host*, which is
 * the cluster plugin or the simulator, implements these callbacks. None of them may call the
 * replicator. One that gets a `ticket` is asynchronous: the host passes the ticket and the result
 * to replicator_answer() later. A *member* is a node of the cluster, and a `process` is the ID of
 * one run of a node.
 */
#pragma once

#include "store/map.h"

#include <vibemq/segment.h>

#define WHOLE_FILE UINT64_MAX /* As an offset, this asks for the whole file. */

typedef struct {
	/* Sends a message to another node. It may be lost, late or repeated. */
	void (*send)(void *data, uint64_t process, VmqBytes message);

	/*
	 * Returns the running process of a member, which may be this node, or 0 if it does not
	 * answer. Sets `*is_stopping` to whether it is shutting down.
	 */
	uint64_t (*find)(void *data, const MapMember *member, bool *is_stopping);

	/* These read, write and delete a segment on this node's disk. */
	void (*load)(void *data, uint64_t ticket, const VmqSegmentName *name, uint64_t offset);
	void (*store)(void *data, uint64_t ticket, const VmqSegmentName *name, GBytes *file);
	void (*remove)(void *data, const VmqSegmentName *name);

	/*
	 * Waits until the replicator knows all segments that this node uses, so that none is
	 * deleted by mistake. The result OK promises that replicator_use() was called for each
	 * segment that, at the time of this call, was named in this node's journal (write-ahead
	 * log), in a replica of it, or by a session on its way to another node.
	 */
	void (*sync)(void *data, uint64_t ticket);

	/* Asks the host to call replicator_run() soon. */
	void (*wake)(void *data);

	/* These report a damaged local copy, and a repair's result, for the log and metrics. */
	void (*on_damaged)(void *data, const char *why);
	void (*on_repaired)(void *data, VmqSegmentResult result, const char *why);

	/* Returns the size of a segment on this node's disk, or 0 if it is not there. */
	uint64_t (*get_size)(void *data, const VmqSegmentName *name);

	/* Returns whether `n_bytes` more would leave the local segments well below their limit. */
	bool (*has_spare_room)(void *data, uint64_t n_bytes);

	/* Returns whether a member, possibly this node, reports a slow disk (agent/speed.h). */
	bool (*is_disk_slow)(void *data, const MapMember *member);

	/*
	 * Reports, for the log and metrics, that `node` takes too long to store a copy, so that
	 * another member is asked as well.
	 */
	void (*on_late)(void *data, const char *node);
} ReplicatorOps;
