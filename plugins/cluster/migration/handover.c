/* SPDX-License-Identifier: Apache-2.0 */
/* handover.c - a node that stops gives its sessions to the others */
#include "migration/handover.h"

#include "migration/peer_moves.h"
#include "ownership/takeover.h"
#include "relay/groups/groups.h"
#include "relay/incoming/inbox.h"
#include "relay/peer.h"

#include <internal/long_queues.h>
#include <internal/membership.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/move.h>

/* So many sessions are on their way at a time. */
#define MAX_LEAVING 500

/* The same with a map, where they share their marks. */
#define MAX_LEAVING_IN_BATCHES 4000

/* In a stand-in, a queue is long from this part of limits.memory_limit on. It looks whenever half as much has come. */
#define LONG_DIVISOR     64
#define LEAST_LONG_BYTES (UINT64_C(2) << 20)

#define INTERVAL_MS 2

/* How often peers are asked whether a session still comes from there. */
#define ASK_INTERVAL_MS 10

#define SEARCH "the search for sessions that are left"

typedef struct {
	char *client_id, *mount;
	enum { LEFT_READY, LEFT_MERGED_GROUP, LEFT_PAUSED_GROUP } state; /* see prepare_move() */
} Left;

/* What a worker has found. It may still be under way when the hand-over has ended. */
typedef struct {
	Cluster *cluster;
	GArray  *sessions; /* of Left */
	unsigned n_groups; /* with messages that do not move */
} Found;

struct Handover {
	Cluster *cluster;
	void (*on_done)(Cluster *cluster);
	GArray   *sessions; /* of Left; those that have left are removed */
	unsigned  n_asked;  /* workers that have not told theirs */
	unsigned  n_groups; /* see Found */
	unsigned  n_given;
	bool      is_last; /* no session comes any more, and all were looked for after that */
	bool      is_done;
	bool      has_ended; /* see handover_end() */

	/* With a map. */
	uint64_t    n_arrivals; /* of moves, when the workers were asked last */
	uint64_t
		last_leaving; /* likewise. A later claim can only take a session that they have found. */
	const char *obstacle;   /* interned; NULL: there is none */
	uint64_t    looked_at;  /* inboxes_count_bytes() at the last look for long queues */

	/* Maps the key of each peer to the next number of its spool when the last group was paused. */
	GHashTable *job_ends;

	VmqTimer *timer;
};

static void
left_clear(void *data)
{
	Left *left = data;

	g_free(left->client_id);
	g_free(left->mount);
}

/* ---- the sessions of each worker ---- */

static void
found_free(void *data)
{
	Found *found = data;

	g_array_unref(found->sessions);
	g_free(found);
}

static void
on_found(void *data)
{
	Found    *found = data;
	Handover *handover = found->cluster->handover;

	if (handover != NULL) {
		g_array_append_vals(handover->sessions, found->sessions->data,
		                    found->sessions->len);
		g_array_set_clear_func(found->sessions, NULL);
		handover->n_groups += found->n_groups;
		handover->n_asked--;
	}
	found_free(found);
}

static void
on_session(const char *client_id, const char *mount, void *sessions)
{
	Left left = {g_strdup(client_id), g_strdup(mount), LEFT_READY};

	g_array_append_val((GArray *) sessions, left);
}

static void
on_group(const char *group, const char *mount, void *sessions)
{
	Left left = {g_strdup(group), g_strdup(mount),
	             vmq_group_is_merged(group) ? LEFT_MERGED_GROUP : LEFT_READY};

	g_array_append_val((GArray *) sessions, left);
}

static void
find_sessions(void *data)
{
	Found *found = data;

	vmq_keepers_close(found->cluster->has_map);
	found->n_groups = vmq_sessions_foreach(on_session, found->sessions);
	if (found->cluster->has_map) {
		vmq_keepers_foreach(on_group, found->sessions);
		found->n_groups = 0;
	}
	vmq_invoke(0, on_found, found, found_free);
}

static void
ask_workers(Cluster *cluster, VmqInvokeFunc find)
{
	for (unsigned i = 0; i < vmq_workers(); i++) {
		Found *found = g_new0(Found, 1);

		found->cluster = cluster;
		found->sessions = g_array_new(FALSE, FALSE, sizeof(Left));
		g_array_set_clear_func(found->sessions, left_clear);
		vmq_invoke(i, find, found, found_free);
	}
}

static void
look_for_sessions(Handover *handover)
{
	handover->n_asked = vmq_workers();
	handover->n_groups = 0;
	handover->n_arrivals = moves_count_arrivals(handover->cluster->moves);
	handover->last_leaving = moves_get_last_leaving(handover->cluster->moves);
	g_array_set_size(handover->sessions, 0);
	ask_workers(handover->cluster, find_sessions);
}

/* ---- giving them away ---- */

/*
 * The peers that get sessions now. A process that stands in for a dead node has no clients, and may end
 * with this one. A session that has been on a disk stays on one if it can.
 */
static GPtrArray *
find_heirs(const Cluster *cluster)
{
	GPtrArray     *heirs = g_ptr_array_new();
	bool           needs_disk = false;
	GHashTableIter iter;
	gpointer       peer;

	if (vmq_journal_is_full() || vmq_now_ms() < cluster->no_moves_until_ms)
		return heirs;
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer)) {
		if (!peer_takes_sessions(peer) || peer_is_stand_in(peer))
			continue;
		if (cluster->has_disk && peer_has_disk(peer) && !needs_disk) {
			needs_disk = true;
			g_ptr_array_set_size(heirs, 0);
		}
		if (!needs_disk || peer_has_disk(peer))
			g_ptr_array_add(heirs, peer);
	}
	return heirs;
}

static void
note_job_ends(Handover *handover)
{
	FOR_EACH_PEER (peer, handover->cluster) {
		uint64_t end = spool_next_number(peer_get_spool(peer));

		g_hash_table_insert(handover->job_ends, g_strdup(peer->key),
		                    g_memdup2(&end, sizeof(end)));
	}
}

/* A peer with a full disk may acknowledge nothing for long, and the other members must not wait for it. */
static bool
are_jobs_acknowledged(const Handover *handover)
{
	FOR_EACH_PEER (peer, handover->cluster) {
		const uint64_t *end = g_hash_table_lookup(handover->job_ends, peer->key);

		if (end != NULL && peer_is_listed(peer) && peer_has_groups(peer) &&
		    !peer_is_full(peer) && spool_oldest_number(peer_get_spool(peer)) < *end)
			return false;
	}
	return true;
}

/*
 * Returns whether the session may move now. The queue of a merged group first pauses until the peers have
 * the jobs that it has sent. Otherwise later jobs could overtake these by way of the queue's next node.
 */
static bool
prepare_move(Handover *handover, Left *left)
{
	if (left->state == LEFT_MERGED_GROUP && vmq_group_pause(left->client_id)) {
		note_job_ends(handover);
		left->state = LEFT_PAUSED_GROUP;
	}
	if (left->state == LEFT_PAUSED_GROUP && are_jobs_acknowledged(handover))
		left->state = LEFT_READY;
	return left->state == LEFT_READY;
}

/*
 * To each heir in turn. While this node has a claim of the client, another node may be fetching the
 * session. That is looked at again later.
 */
static void
give_some(Handover *handover, const GPtrArray *heirs)
{
	Moves        *moves = handover->cluster->moves;
	const Claims *claims = takeover_get_claims(handover->cluster->takeover);
	GArray       *sessions = handover->sessions;
	unsigned      most = handover->cluster->has_map ? MAX_LEAVING_IN_BATCHES : MAX_LEAVING;

	for (guint i = sessions->len;
	     heirs->len > 0 && i-- > 0 && moves_count_leaving(moves) < most;) {
		Left *left = &g_array_index(sessions, Left, i);

		if (!prepare_move(handover, left))
			continue;
		if (!claims_has_client(claims, left->client_id, left->mount))
			moves_hand_over(moves, heirs->pdata[handover->n_given++ % heirs->len],
			                left->client_id, left->mount, false);
		else
			handover->is_last = false;
		g_array_remove_index_fast(sessions, i);
	}
}

/* Tells all peers that this node stops. Returns one from which a session may still come; NULL: none. */
static const Peer *
find_sender(const Cluster *cluster)
{
	const Peer    *sender = NULL;
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (peer_may_send_sessions(peer))
			sender = peer;
	return sender;
}

static void
finish(Handover *handover)
{
	handover->is_done = true;
	vmq_info("cluster", "%u sessions were given to other nodes, because this one stops",
	         handover->n_given);
	if (handover->sessions->len > 0)
		vmq_info("cluster", "%u sessions stay on this node, because %s",
		         handover->sessions->len,
		         vmq_journal_is_full() ? "its disk is full" : "no other one takes them");
	handover->on_done(handover->cluster);
}

/* Without a map: what nobody takes stays here. */
static void
on_timer(void *data)
{
	Handover *handover = data;
	g_autoptr(GPtrArray) heirs = find_heirs(handover->cluster);

	give_some(handover, heirs);
	if (handover->n_asked > 0 ||
	    (heirs->len > 0 &&
	     (handover->sessions->len > 0 || moves_count_leaving(handover->cluster->moves) > 0))) {
		vmq_timer_set(handover->timer, INTERVAL_MS);
		return;
	}
	if (!handover->is_last) {
		handover->is_last = find_sender(handover->cluster) == NULL;
		if (handover->is_last)
			look_for_sessions(handover);
		vmq_timer_set(handover->timer, handover->is_last ? INTERVAL_MS : ASK_INTERVAL_MS);
		return;
	}
	finish(handover);
}

/* ---- with a map ---- */

/* No move can end without the marks of such a peer, and meanwhile its session cannot go to its client. */
static const Peer *
find_absent(const Cluster *cluster)
{
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (peer_is_listed(peer) && !peer_has_links(peer))
			return peer;
	return NULL;
}

static uint64_t
get_long_bytes(void)
{
	return MAX(vmq_memory_get_limit() / LONG_DIVISOR, LEAST_LONG_BYTES);
}

/* Its ordinary turn comes, too, and then finds no session. */
static void
on_long_found(void *data)
{
	Found      *found = data;
	Cluster    *cluster = found->cluster;
	Handover   *handover = cluster->handover;
	const Left *left = &g_array_index(found->sessions, Left, 0);

	if (handover != NULL && !handover->has_ended && find_absent(cluster) == NULL &&
	    !claims_has_client(takeover_get_claims(cluster->takeover), left->client_id,
	                       left->mount)) {
		g_autoptr(GPtrArray) heirs = find_heirs(cluster);

		if (heirs->len > 0)
			moves_hand_over(cluster->moves,
			                heirs->pdata[handover->n_given % heirs->len],
			                left->client_id, left->mount, true);
	}
	found_free(found);
}

static void
find_long_queue(void *data)
{
	Found *found = data;

	vmq_sessions_name_longest(get_long_bytes(), on_session, found->sessions);
	if (found->sessions->len > 0)
		vmq_invoke(0, on_long_found, found, found_free);
	else
		found_free(found);
}

/*
 * A stand-in cannot seal. A session that waits for its turn would collect all that the peers have kept for it,
 * and then leave in one step. Once it has left, flow control covers its messages.
 */
static void
look_for_long_queues(Handover *handover)
{
	uint64_t bytes = inboxes_count_bytes(handover->cluster);

	handover->looked_at = MIN(handover->looked_at, bytes); /* a peer may have gone */
	if (handover->cluster->stand_in == NULL || vmq_memory_get_limit() == 0 ||
	    bytes - handover->looked_at < get_long_bytes() / 2)
		return;
	handover->looked_at = bytes;
	ask_workers(handover->cluster, find_long_queue);
}

static const char *
phrase(const char *missing, const Peer *peer)
{
	g_autofree char *text = g_strdup_printf("%s %s", missing, peer_get_name(peer));

	return g_intern_string(text);
}

/* Takes the next step. Returns what the hand-over waits for; NULL: nothing is left, and nothing can come. */
static const char *
drain(Handover *handover)
{
	const Cluster *cluster = handover->cluster;
	const Peer    *sender = find_sender(cluster), *absent = find_absent(cluster);
	g_autoptr(GPtrArray) heirs = find_heirs(cluster);

	/* A search counts only if nothing could come, and nothing was given away, since it began. */
	if (sender != NULL || handover->sessions->len > 0 ||
	    handover->n_arrivals != moves_count_arrivals(cluster->moves))
		handover->is_last = false;
	if (absent != NULL)
		return phrase("links with", absent);
	if (heirs->len == 0 && handover->sessions->len > 0)
		return vmq_journal_is_full() ? "room on the disk of this node"
		                             : "a node that takes sessions";
	give_some(handover, heirs);
	look_for_long_queues(handover);
	if (handover->sessions->len > 0 ||
	    moves_are_leaving(cluster->moves, handover->last_leaving))
		return "sessions that are moving to other nodes";
	if (moves_are_arriving(cluster->moves))
		return "sessions that are moving to this node";
	if (sender != NULL)
		return phrase("the last sessions from", sender);
	if (handover->n_asked == 0 && !handover->is_last) {
		handover->is_last = true;
		look_for_sessions(handover);
	}
	if (handover->n_asked > 0)
		return SEARCH;
	return groups_are_waiting(cluster->groups) ? "members of shared groups" : NULL;
}

/* It goes on after on_done(), as a link may break or a journal may be added. */
static void
on_drain_timer(void *data)
{
	Handover *handover = data;

	handover->obstacle = drain(handover);
	vmq_timer_set(handover->timer, ASK_INTERVAL_MS);
	if (handover->obstacle == NULL && !handover->is_done)
		finish(handover);
}

/* ---- life ---- */

Handover *
handover_new(Cluster *cluster, void (*on_done)(Cluster *cluster))
{
	Handover *handover = g_new0(Handover, 1);

	handover->cluster = cluster;
	handover->on_done = on_done;
	handover->sessions = g_array_new(FALSE, FALSE, sizeof(Left));
	g_array_set_clear_func(handover->sessions, left_clear);
	handover->job_ends = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	handover->obstacle = SEARCH;
	handover->timer = vmq_timer_new(cluster->has_map ? on_drain_timer : on_timer, handover);
	vmq_timer_set(handover->timer, INTERVAL_MS);
	find_sender(cluster);
	look_for_sessions(handover);
	return handover;
}

void
handover_end(Handover *handover)
{
	if (handover == NULL)
		return;
	handover->obstacle = handover_get_obstacle(handover);
	handover->has_ended = true;
	vmq_timer_stop(handover->timer);
}

/* What the timer has found may be outdated. */
const char *
handover_get_obstacle(const Handover *handover)
{
	const Cluster *cluster = handover->cluster;

	if (!cluster->has_map)
		return handover->is_done ? NULL : "sessions that are moving";
	if (handover->obstacle != NULL || handover->has_ended)
		return handover->obstacle;
	if (handover->n_arrivals != moves_count_arrivals(cluster->moves) ||
	    find_sender(cluster) != NULL)
		return SEARCH;
	return groups_are_waiting(cluster->groups) ? "members of shared groups" : NULL;
}

bool
handover_is_complete(const Handover *handover)
{
	return handover != NULL && handover->is_done && handover->sessions->len == 0 &&
	       handover->n_groups == 0 && handover_get_obstacle(handover) == NULL;
}

void
handover_free(Handover *handover)
{
	if (handover == NULL)
		return;
	vmq_timer_free(handover->timer);
	g_array_unref(handover->sessions);
	g_hash_table_unref(handover->job_ends);
	g_free(handover);
}
