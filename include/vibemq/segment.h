/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment.h - where the middle of a long queue is kept
 *
 * A segment is an immutable file with a random name, and with some MiB of the messages of one or more
 * queues. The journal has only its name. Every copy that passes its checksums is right, wherever it is found.
 *
 * The *shelf* is the place for segments on this node's disk. A plugin that connects nodes can put
 * itself between the queues and the shelf, and then keeps copies on the shelves of several nodes.
 *
 * Threads: control, unless a function says otherwise. A callback is called exactly once, on control, in a
 *          later turn; with a failure if the broker ends first.
 */
#pragma once

#include <vibemq/broker.h>

G_BEGIN_DECLS

typedef struct {
	uint8_t bytes[16];
} VmqSegmentName;

typedef enum {
	VMQ_SEGMENT_OK,
	VMQ_SEGMENT_FULL,    /* there is no room for it */
	VMQ_SEGMENT_AWAY,    /* not now: a disk or a node does not answer */
	VMQ_SEGMENT_MISSING, /* there is no copy, and none can come back */
	VMQ_SEGMENT_DAMAGED, /* every copy is cut, or fails its checksum, at this offset */
	VMQ_SEGMENT_LATER,   /* a later version of the broker has written it */
} VmqSegmentResult;

/*
 * `blocks` is borrowed, and NULL unless something was read. `why` is NULL, or tells an operator what has
 * failed and what to do, such as which node to start.
 */
typedef void (*VmqSegmentDone)(VmqSegmentResult result, GBytes *blocks, const char *why,
                               void *data);

typedef void (*VmqSegmentFunc)(const VmqSegmentName *name, void *data);

/* A read gives whole blocks that have been checked: one, and more while they fit into this size. */
#define VMQ_SEGMENT_READ_BYTES ((size_t) 128 * 1024)

/*
 * Checks whole blocks that were read from `offset` on. `has_end` is set to whether the last block of the
 * segment is among them. It takes about a millisecond for each MiB of messages. Threads: any.
 */
VMQ_EXPORT VmqSegmentResult vmq_segment_check(const VmqSegmentName *name, uint64_t offset,
                                              VmqBytes blocks, bool *has_end);

/* ---- the shelf ---- */

#define VMQ_SHELF_FOLDER       "segments"
#define VMQ_SHELF_ASIDE_FOLDER "aside-segments"

/* What becomes of segments that the journal does not name. None is removed if a plugin takes over. */
typedef enum {
	VMQ_SHELF_OWN,      /* they are removed */
	VMQ_SHELF_DOUBTFUL, /* they are set aside, as the journal is damaged or new */
	VMQ_SHELF_SHARED,   /* they stay, as the journals of other nodes may name them */
} VmqShelfKind;

/*
 * For the plugin that keeps the journal, once, in init(). The two folders are made in `path` when they are
 * needed. If `max_bytes` is 0, segments may take half of the space that would be free without them.
 */
VMQ_EXPORT bool vmq_shelf_open(VmqHost *host, const char *path, VmqShelfKind kind,
                               uint64_t max_bytes, GError **error);

/* Segments leave so much of the disk free. Threads: any. */
VMQ_EXPORT void vmq_shelf_set_leave(VmqHost *host, uint64_t n_bytes);

VMQ_EXPORT bool     vmq_shelf_exists(void);   /* from on_started on, this does not change */
VMQ_EXPORT uint64_t vmq_shelf_get_room(void); /* in bytes */

/* OK when the whole file is checked and synced. It replaces a file of this name. */
VMQ_EXPORT void vmq_shelf_put(const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
                              void *data);

/* `offset` is that of a block. vmq_shelf_get() reads and checks the whole file. */
VMQ_EXPORT void vmq_shelf_read(const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
                               void *data);
VMQ_EXPORT void vmq_shelf_get(const VmqSegmentName *name, VmqSegmentDone done, void *data);

/* These three answer from memory. A removal follows the puts and reads that were asked for before it. */
VMQ_EXPORT bool vmq_shelf_has(const VmqSegmentName *name);
VMQ_EXPORT void vmq_shelf_foreach(VmqSegmentFunc func, void *data);
VMQ_EXPORT void vmq_shelf_remove(const VmqSegmentName *name);

/* ---- copies on several nodes ---- */

typedef struct {
	/* OK when the file is on as many disks as the journal is. */
	void (*put)(void *plugin, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
	            void *data);
	void (*read)(void *plugin, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
	             void *data);

	/*
	 * This process uses a segment from before put(), or from the turn in which its journal gets
	 * the name, until the unit that drops the name is safe and on disk. `is_private`: no other
	 * journal has ever had the name, so the copies can be removed at once.
	 */
	void (*on_used)(void *plugin, const VmqSegmentName *name);
	void (*on_unused)(void *plugin, const VmqSegmentName *name, bool is_private);
} VmqSegmentOps;

/*
 * From now on the broker neither uses the shelf directly nor removes anything from it. In init(). `ops`
 * must stay valid until exit().
 */
VMQ_EXPORT void vmq_segments_take_over(VmqHost *host, const VmqSegmentOps *ops, void *plugin);

typedef enum {
	VMQ_SEGMENTS_PASS, /* queues only keep the names that they have: after vmq_segments_take_over() */
	VMQ_SEGMENTS_READ, /* they also read segments, and have the limits of queues in memory */
	VMQ_SEGMENTS_SEAL, /* they also make new ones */
} VmqSegmentsMode;

VMQ_EXPORT void vmq_segments_set_mode(VmqHost *host, VmqSegmentsMode mode);

/*
 * Calls done(data) when the journal has been restored, and on_used() has been called for every name that
 * any worker had before this call. It is not called if the broker ends first.
 */
VMQ_EXPORT void vmq_segments_sync(VmqHost *host, void (*done)(void *data), void *data);

G_END_DECLS
