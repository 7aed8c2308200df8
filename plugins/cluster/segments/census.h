/* SPDX-License-Identifier: Apache-2.0 */
/*
 * census.h - tracks which node has a copy of each segment, and which node uses it
 *
 * A *segment* is an immutable file that holds a part of a long message queue. A node *uses* it
 * while its journal names it. store/map.h defines the other terms.
 *
 * Each node sends every other member its full list of segments once, and from then on the changes.
 * These reports are called *news*. They may be out of date, so the census alone never decides that
 * a segment is lost or unused.
 *
 * This module does no I/O and reads no clock.
 *
 * Owner: the replicator, whose other parts also get the time and the I/O callbacks from here.
 */
#pragma once

#include "segments/host.h"
#include "segments/message.h"
#include "segments/names.h"

typedef enum {
	CENSUS_HAS = 1,

	/*
	 * The node's copy is damaged, and does not count. CENSUS_HAS stays set, as some of its
	 * blocks may be readable.
	 */
	CENSUS_DAMAGED = 2,

	CENSUS_USES = 4,
	CENSUS_PUTS = 8, /* The node is making the first copies of this new segment. */

	/* No journal can name the segment any more, so delete it. This flag occurs only in news. */
	CENSUS_ENDED = 16,
} CensusBits;

/*
 * A SegmentPeer is this node, or another member whose version supports segments. Only census.c
 * changes it, except for `late_until_ms` and what request.c measures.
 */
typedef struct {
	uint64_t disk, process;

	/* This is the peer's entry in the map. Only this node has NULL, while it is no member. */
	const MapMember *member;

	bool is_heard, is_stopping;
	bool is_slow; /* The peer reports that its disk is slow. */

	/* The peer was late in storing a copy, and is asked last until this time (jobs.h). */
	int64_t late_until_ms;

	bool  is_known; /* The peer's current process has sent its full list. */
	Names names;    /* This maps the peer's segments to their CensusBits. */

	/*
	 * This many bytes are requested from the peer, and have not arrived: [0] for reads of
	 * blocks, and [1] for whole files.
	 */
	uint64_t pulled_bytes[2];

	/* A fading sum of the bytes that have arrived from the peer, as of `faded_ms`. */
	uint64_t arrived_bytes;
	int64_t  faded_ms;

	int64_t piece_ms; /* The last piece from the peer was awaited for this long. */

	/*
	 * These are generation numbers of the exchange. A node raises its token when it has
	 * forgotten the other's list, which makes the other send the full list again.
	 */
	uint64_t own_token, its_token;
	uint64_t taken_id;

	/*
	 * These segments have yet to be reported to the peer. Only CENSUS_ENDED is taken from here;
	 * the other flags are looked up when the report is sent.
	 */
	Names untold;

	GByteArray *news; /* This report is sent but not yet confirmed; NULL if there is none. */
	uint64_t    news_id;
	int64_t     repeat_ms;
	bool        is_greeted;
} SegmentPeer;

typedef struct {
	const ReplicatorOps *ops;
	void                *data;
	int64_t              now_ms;

	/* This counter yields the IDs of requests, I/O tickets and tokens. */
	uint64_t last_id;

	Map         *map;
	SegmentPeer *self;
	GPtrArray   *peers; /* This has every SegmentPeer, including `self`. */
	GHashTable  *by_disk;

	/* These are the messages (GBytes) that this node sent to itself. */
	GQueue loopback;

	GHashTable *requests; /* This maps a request's ID to the Request. */

	/* The copies of these segments must be counted again (repair.h). */
	Names changed;

	/* All segments must be counted again, as a peer has come, gone or begun to stop. */
	bool has_all_changed;

	/* This counts the changes of the map and of the peers' states. */
	uint64_t n_membership_changes;

	/* This names a node that has stopped and may soon be back, or is NULL. */
	char *awaited;

	int64_t awaited_until_ms;
} Census;

/* These are the functions for a GHashTable whose keys are segment names. */
guint    census_hash_name(gconstpointer name);
gboolean census_are_names_equal(gconstpointer a, gconstpointer b);

void census_init(Census *census, uint64_t process, const ReplicatorOps *ops, void *data);
void census_clear(Census *census);

/* Declares this node's own list of segments complete, after the broker's start. */
void census_start(Census *census);

void census_look(Census *census, const Map *map, uint64_t own_disk);
void census_take(Census *census, SegmentPeer *from, const SegmentMessage *msg);
void census_run(Census *census);

/* Sets and clears this node's CensusBits for a segment, and queues the change for all peers. */
void census_change(Census *census, const VmqSegmentName *name, unsigned set, unsigned clear);
void census_remove_copy(Census *census, const VmqSegmentName *name);

/*
 * Marks this node's copy as damaged or as good, from the result of a read. Report a success only if
 * the whole file was read.
 */
void census_note_read(Census *census, const VmqSegmentName *name, VmqSegmentResult result,
                      const char *why);

/*
 * Returns whether some member with a disk answers and is not stopping, but has not sent its full
 * list yet.
 */
bool census_has_newcomer(const Census *census);

/* Returns the peer with this process ID, or NULL. */
SegmentPeer *census_find(const Census *census, uint64_t process);

void census_send(Census *census, uint64_t process, SegmentMessage msg);

/*
 * Returns the name of an unreachable node that may have segments, or NULL if there is none. If
 * `name` is not NULL, it prefers a node that is known to have that segment.
 */
const char *census_find_absent(const Census *census, const VmqSegmentName *name);

bool segment_peer_is_up(const SegmentPeer *peer);
bool segment_peer_has_disk(const SegmentPeer *peer);

/* Returns whether the peer has an undamaged copy of the segment. */
bool segment_peer_has_copy(const SegmentPeer *peer, const VmqSegmentName *name);

/*
 * Returns a hash of the peer and the segment, by which all nodes put the peers in the same order
 * (rendezvous hashing).
 */
uint32_t segment_peer_rank(const SegmentPeer *peer, const VmqSegmentName *name);
