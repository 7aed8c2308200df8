/* SPDX-License-Identifier: Apache-2.0 */
/* handover.c - a node that stops gives its sessions to the others */
#include "handover.h"

#include "moves.h"
#include "peer.h"
#include "takeover.h"

#include <vibemq/log.h>
#include <vibemq/move.h>

/* So many sessions are on their way at a time. */
#define MAX_LEAVING 500

#define INTERVAL_MS 2

/* How often peers are asked whether a session still comes from there. */
#define ASK_INTERVAL_MS 10

typedef struct {
	char *client_id, *mount;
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
	Left left = {g_strdup(client_id), g_strdup(mount)};

	g_array_append_val((GArray *) sessions, left);
}

static void
find_sessions(void *data)
{
	Found *found = data;

	found->n_groups = vmq_sessions_foreach(on_session, found->sessions);
	vmq_invoke(0, on_found, found, found_free);
}

static void
look_for_sessions(Handover *handover)
{
	handover->n_asked = vmq_workers();
	handover->n_groups = 0;
	g_array_set_size(handover->sessions, 0);
	for (unsigned i = 0; i < vmq_workers(); i++) {
		Found *found = g_new0(Found, 1);

		found->cluster = handover->cluster;
		found->sessions = g_array_new(FALSE, FALSE, sizeof(Left));
		g_array_set_clear_func(found->sessions, left_clear);
		vmq_invoke(i, find_sessions, found, found_free);
	}
}

/* ---- giving them away ---- */

/*
 * Another one each time; NULL: no session can move. A process that stands in for a dead node has no
 * clients, and may end with this one.
 */
static void *
choose_peer(const Handover *handover)
{
	g_autoptr(GPtrArray) peers = g_ptr_array_new();
	GHashTableIter iter;
	gpointer       peer;

	if (vmq_journal_is_full() || vmq_now_ms() < handover->cluster->no_moves_until_ms)
		return NULL;
	g_hash_table_iter_init(&iter, handover->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (peer_takes_sessions(peer) && !peer_is_stand_in(peer))
			g_ptr_array_add(peers, peer);
	return peers->len > 0 ? peers->pdata[handover->n_given % peers->len] : NULL;
}

/*
 * While this node has a claim of the client, another node may be fetching the session. That is looked at
 * again later.
 */
static void
give(Handover *handover, const void *peer)
{
	const Claims *claims = takeover_get_claims(handover->cluster->takeover);
	const Left   *left = &g_array_index(handover->sessions, Left, handover->sessions->len - 1);

	if (!claims_has_client(claims, left->client_id, left->mount)) {
		moves_hand_over(handover->cluster->moves, peer, left->client_id, left->mount);
		handover->n_given++;
	} else {
		handover->is_last = false;
	}
	g_array_set_size(handover->sessions, handover->sessions->len - 1);
}

static bool
may_any_come(const Handover *handover)
{
	bool           may_come = false;
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, handover->cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		may_come |= peer_may_send_sessions(peer);
	return may_come;
}

static void
on_timer(void *data)
{
	Handover *handover = data;
	void     *peer = choose_peer(handover);

	while (peer != NULL && handover->sessions->len > 0 &&
	       moves_count_leaving(handover->cluster->moves) < MAX_LEAVING) {
		give(handover, peer);
		peer = choose_peer(handover);
	}
	if (handover->n_asked > 0 ||
	    (peer != NULL &&
	     (handover->sessions->len > 0 || moves_count_leaving(handover->cluster->moves) > 0))) {
		vmq_timer_set(handover->timer, INTERVAL_MS);
		return;
	}
	if (!handover->is_last) {
		handover->is_last = !may_any_come(handover);
		if (handover->is_last)
			look_for_sessions(handover);
		vmq_timer_set(handover->timer, handover->is_last ? INTERVAL_MS : ASK_INTERVAL_MS);
		return;
	}
	handover->is_done = true;
	vmq_info("cluster", "%u sessions were given to other nodes, because this one stops",
	         handover->n_given);
	if (handover->sessions->len > 0)
		vmq_info("cluster", "%u sessions stay on this node, because %s",
		         handover->sessions->len,
		         vmq_journal_is_full() ? "its disk is full" : "no other one takes them");
	handover->on_done(handover->cluster);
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
	handover->timer = vmq_timer_new(on_timer, handover);
	vmq_timer_set(handover->timer, INTERVAL_MS);
	may_any_come(handover);
	look_for_sessions(handover);
	return handover;
}

void
handover_end(Handover *handover)
{
	if (handover != NULL)
		vmq_timer_stop(handover->timer);
}

bool
handover_is_complete(const Handover *handover)
{
	return handover != NULL && handover->is_done && handover->sessions->len == 0 &&
	       handover->n_groups == 0;
}

void
handover_free(Handover *handover)
{
	if (handover == NULL)
		return;
	vmq_timer_free(handover->timer);
	g_array_unref(handover->sessions);
	g_free(handover);
}
