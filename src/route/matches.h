/* SPDX-License-Identifier: Apache-2.0 */
/*
 * matches.h - the receivers of one message
 *
 * The router fills a Matches for the topic of a message: one Match for each sink that gets the
 * message, with the terms on which it gets it. The cache stores this result, batches carry parts of
 * it to other workers, and delivery makes a VmqGrant of each Match with match_grant().
 *
 * If several filters of a sink match the topic, they are merged into one Match: it has the highest
 * QoS and the Subscription Identifiers of all of them [MQTT-3.3.4-2..4]. For example, a client has
 * subscribed to "a/+" with QoS 0 and identifier 7, and to "#" with QoS 1 and identifier 9. A
 * message on "a/b" then gives a Match with qos 1 and n_ids 2, and Matches.ids has 7 and 9 from the
 * index `id` on.
 *
 * Owner:   the caller. Publishing uses the same one for all messages of a worker.
 */
#pragma once

#include "route/job.h"

#include <vibemq/sink.h>

typedef struct {
	VmqAddr  addr;  /* of the sink */
	uint32_t id;    /* the identifier if n_ids is 1; an index into Matches.ids if it is more */
	uint16_t n_ids; /* the number of Subscription Identifiers */
	uint8_t  qos;   /* the highest QoS that the sink was granted */
	uint8_t  flags; /* VmqGrantFlags, MATCH_SHARED, MATCH_DURABLE and MATCH_KEEPER */
} Match;

/*
 * The sink gets the message as a member of a shared group. `id` is always an index here:
 * Matches.ids has the number of the group there, followed by the Subscription Identifier and the Way.
 */
#define MATCH_SHARED 0x80

/*
 * The journal has the messages of this sink: it is a session that survives a restart of the broker,
 * or a member of a shared group in which there is one.
 */
#define MATCH_DURABLE 0x40

/* For durable_receive(): see RECORD_DECIDED. */
#define MATCH_DECIDED 0x10

/* Only for durable_receive(): RECORD_AHEAD. */
#define MATCH_AHEAD 0x08

/* The sink is the queue of its shared group. With VMQ_GRANT_RELAY it does not count as a member. */
#define MATCH_KEEPER 0x20

typedef struct {
	Match    *items;
	uint32_t *ids;
	uint32_t *groups; /* numbers of the shared groups of which no member was chosen yet */
	unsigned  n, room;
	unsigned  n_ids, ids_room;
	unsigned  n_groups, groups_room;
	uint32_t  last_group; /* the newest group that existed during the search, matching or not */
	bool      need_stamp; /* dispatch_assign() has found a job that may be merged */

	/* After dispatch_assign() of a queued job: if it was too large for a member, the limit that it needs; else 0. */
	uint32_t needed_limit;
} Matches;

/* Makes it empty, and keeps its memory. */
static inline void
matches_clear(Matches *matches)
{
	matches->n = matches->n_ids = matches->n_groups = 0;
}

void matches_free(Matches *matches);                 /* frees its memory and leaves it empty */
void matches_copy(Matches *to, const Matches *from); /* replaces the contents of `to` */
void matches_add_group(Matches *matches, uint32_t group);

/* Adds `n` matches, which the caller fills in. */
Match *matches_extend(Matches *matches, unsigned n);

/* Adds the member that was chosen for a shared group. `member` has one identifier or none. */
void matches_add_member(Matches *matches, const Match *member, uint32_t group, Way way);

/* Sorts items[first] and all after it by address. */
void matches_sort(Matches *matches, unsigned first);

/* Sorts all matches, and merges those of the same sink. */
void matches_merge(Matches *matches);

/* The order of matches and grants: by worker, then by slot. */
static inline uint64_t
match_key(VmqAddr addr)
{
	return (uint64_t) addr.worker << 56 | (uint64_t) addr.slot << 24 | addr.generation;
}

/* The number of entries in Matches.ids that belong to `match`, from the index match->id on. */
static inline unsigned
match_count_ids(const Match *match)
{
	if (match->flags & MATCH_SHARED)
		return 3;
	return match->n_ids > 1 ? match->n_ids : 0;
}

/* The terms for the sink's deliver(). They point into `match` and `ids`, which is Matches.ids. */
static inline VmqGrant
match_grant(const Match *match, const uint32_t *ids)
{
	if (match->flags & MATCH_SHARED)
		return (VmqGrant){.qos = match->qos,
		                  .flags = match->flags & ~MATCH_SHARED,
		                  .n_ids = match->n_ids,
		                  .group = ids[match->id],
		                  .ids = ids + match->id + 1};
	return (VmqGrant){.qos = match->qos,
	                  .flags = match->flags,
	                  .n_ids = match->n_ids,
	                  .ids = match->n_ids > 1 ? ids + match->id : &match->id};
}

static inline Way
match_way(const Match *match, const uint32_t *ids)
{
	return match->flags & MATCH_SHARED ? (Way) ids[match->id + 2] : WAY_UNCOUNTED;
}
