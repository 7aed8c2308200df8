/* SPDX-License-Identifier: Apache-2.0 */
/*
 * locations.h - tracks which node has a copy of each segment, and which node uses it
 *
 * A *segment* is an immutable file that holds a part of a long message queue. A node *uses* it
 * while its journal names it. store/map.h defines the other terms.
 *
 * Each node sends every other member its full list of segments once, and from then on the changes.
 * These reports are called *news*. They may be out of date, so this table alone never decides that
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
	LOCATION_HAS = 1,

	/*
	 * The node's copy is damaged, and does not count. LOCATION_HAS stays set, as some of its
	 * blocks may be readable.
	 */
	LOCATION_DAMAGED = 2,

	LOCATION_USES = 4,
	LOCATION_PUTS = 8, /* The node is making the first copies of this new segment. */

	/* No journal can name the segment any more, so delete it. This flag occurs only in news. */
	LOCATION_ENDED = 16,
} LocationBits;

/*
 * A SegmentPeer is this node, or another member. Only locations.c changes it, except for
 * `late_until_ms` and what request.c measures.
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
	Names names;    /* This maps the peer's segments to their LocationBits. */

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
	 * These segments have yet to be reported to the peer. Only LOCATION_ENDED is taken from here;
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
} Locations;

/* Hash and compare the keys of a GHashTable, which are segment names. */
guint    locations_hash_name(gconstpointer name);
gboolean locations_are_names_equal(gconstpointer a, gconstpointer b);

void locations_init(Locations *locations, uint64_t process, const ReplicatorOps *ops, void *data);
void locations_clear(Locations *locations);

/* Declares this node's own list of segments complete, after the broker's start. */
void locations_start(Locations *locations);

void locations_look(Locations *locations, const Map *map, uint64_t own_disk);
void locations_take(Locations *locations, SegmentPeer *from, const SegmentMessage *msg);
void locations_run(Locations *locations);

/* Sets and clears this node's LocationBits for a segment, and queues the change for all peers. */
void locations_change(Locations *locations, const VmqSegmentName *name, unsigned set,
                      unsigned clear);
void locations_remove_copy(Locations *locations, const VmqSegmentName *name);

/*
 * Marks this node's copy as damaged or as good, from the result of a read. Report a success only if
 * the whole file was read.
 */
void locations_note_read(Locations *locations, const VmqSegmentName *name, VmqSegmentResult result,
                         const char *why);

/*
 * Returns whether some member with a disk answers and is not stopping, but has not sent its full
 * list yet.
 */
bool locations_has_newcomer(const Locations *locations);

/* Returns the peer with this process ID, or NULL. */
SegmentPeer *locations_find(const Locations *locations, uint64_t process);

void locations_send(Locations *locations, uint64_t process, SegmentMessage msg);

/*
 * Returns the name of an unreachable node that may have segments, or NULL if there is none. If
 * `name` is not NULL, it prefers a node that is known to have that segment.
 */
const char *locations_find_absent(const Locations *locations, const VmqSegmentName *name);

bool segment_peer_is_up(const SegmentPeer *peer);
bool segment_peer_has_disk(const SegmentPeer *peer);

/* Returns whether the peer has an undamaged copy of the segment. */
bool segment_peer_has_copy(const SegmentPeer *peer, const VmqSegmentName *name);

/*
 * Returns a hash of the peer and the segment, by which all nodes put the peers in the same order
 * (rendezvous hashing).
 */
uint32_t segment_peer_rank(const SegmentPeer *peer, const VmqSegmentName *name);
