/* SPDX-License-Identifier: Apache-2.0 */
/*
 * census.h - which member has, and which uses, each segment
 *
 * Each node tells every other member all its names once, and from then on the changes. What a node knows
 * of others may be out of date, so it never decides that a segment is missing, or is not used.
 *
 * Pure.        Owner: the replicator, whose other parts also get the time and the host from here.
 */
#pragma once

#include "segments/host.h"
#include "segments/message.h"
#include "segments/names.h"

typedef enum {
	CENSUS_HAS = 1,
	CENSUS_DAMAGED = 2, /* with HAS: the copy does not count, but other blocks of it may be good */
	CENSUS_USES = 4,
	CENSUS_PUTS = 8,   /* the first copies are being made */
	CENSUS_ENDED = 16, /* only in news: no journal can have the name, so delete the copy */
} CensusBits;

/* A member that knows segments. Only the census changes it, but for `pulled_bytes` and `late_until_ms`. */
typedef struct {
	uint64_t         disk, process;
	const MapMember *member; /* NULL only for this node, while it is none */
	bool             is_heard, is_stopping;
	bool             is_slow;       /* by its own word */
	int64_t          late_until_ms; /* by this node's puts: see jobs.h */
	bool             is_known; /* this process has told all its names */
	Names            names;    /* to CensusBits */
	uint64_t         pulled_bytes[2]; /* on their way from it: of blocks, and of whole files */

	/* A node draws a higher token whenever it has forgotten the names of the other one. */
	uint64_t    own_token, its_token;
	uint64_t    taken_id;
	Names       untold; /* of their bits, only CENSUS_ENDED has a meaning */
	GByteArray *news;   /* that it has not confirmed; NULL: none */
	uint64_t    news_id;
	int64_t     repeat_ms;
	bool        is_greeted;
} SegmentPeer;

typedef struct {
	const ReplicatorOps *ops;
	void           *data;
	int64_t         now_ms;
	uint64_t        last_id; /* of requests, tickets and tokens */
	Map            *map;
	SegmentPeer         *self;
	GPtrArray           *peers; /* with `self` */
	GHashTable     *by_disk;
	GQueue          loopback;    /* GBytes: what this node has sent to itself */
	GHashTable     *requests;    /* id -> Request */
	Names           changed;     /* since the repair has last looked */
	bool                 has_all_changed; /* likewise: a peer has come, gone or begun to stop */
	uint64_t        n_membership_changes; /* changes of the map, or of the state of a peer */
	char           *awaited;     /* a node that has stopped and may soon be back; NULL: none */
	int64_t         awaited_until_ms;
} Census;

/* For hash tables. */
guint    census_hash_name(gconstpointer name);
gboolean census_are_names_equal(gconstpointer a, gconstpointer b);

void census_init(Census *census, uint64_t process, const ReplicatorOps *ops, void *data);
void census_clear(Census *census);
void census_start(Census *census); /* this node knows all its own names */
void census_look(Census *census, const Map *map, uint64_t own_disk);
void census_take(Census *census, SegmentPeer *from, const SegmentMessage *msg);
void census_run(Census *census);

/* The bits of this node. */
void census_change(Census *census, const VmqSegmentName *name, unsigned set, unsigned clear);
void census_remove_copy(Census *census, const VmqSegmentName *name);

/* The result of a read of this node's copy. Pass on a success only if the whole file was read. */
void census_note_read(Census *census, const VmqSegmentName *name, VmqSegmentResult result,
                      const char *why);

/* Whether a member with a disk answers and stays, but has not told its names yet. */
bool census_has_newcomer(const Census *census);

SegmentPeer *census_find(const Census *census, uint64_t process); /* NULL: none */
void         census_send(Census *census, uint64_t process, SegmentMessage msg);

/* A node that does not answer and may have the segment, or any (NULL). NULL: there is none. */
const char *census_find_absent(const Census *census, const VmqSegmentName *name);

bool     segment_peer_is_up(const SegmentPeer *peer);
bool     segment_peer_has_disk(const SegmentPeer *peer);
bool     segment_peer_has_copy(const SegmentPeer    *peer,
                               const VmqSegmentName *name); /* an undamaged one */
uint32_t segment_peer_rank(const SegmentPeer    *peer,
                           const VmqSegmentName *name); /* the same on all nodes */
