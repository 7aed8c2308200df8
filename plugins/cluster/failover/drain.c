/* SPDX-License-Identifier: Apache-2.0 */
/* drain.c - empties the journal of this process, so that it can leave the cluster map */
#include "failover/drain.h"

#include "migration/handover.h"
#include "relay/incoming/taking.h"
#include "relay/peer.h"

#define CHECK_MS 10

/*
 * Once the sessions have moved, peers have this long to fetch the retained messages. If none has,
 * we send them all to one peer unasked.
 */
#define PUSH_ALL_MS 3000

#define FIRST_LOG_MS    10000
#define LOG_INTERVAL_MS 60000

typedef enum {
	DRAIN_DELIVERING, /* A stand-in sends what the dead node had queued for its peers. */
	DRAIN_GIVING,
	DRAIN_CONFIRMING, /* The journal seems empty, but workers may still route messages. */
	DRAIN_EMPTY,
} DrainState;

struct Drain {
	Cluster      *cluster;
	DrainState    state;
	VmqTimer     *timer;
	int64_t       log_ms, push_ms, give_ms;
	VmqInvokeFunc on_empty;
	void         *data;
};

static void
set_state(Drain *drain, DrainState next)
{
	g_assert(drain->state != DRAIN_EMPTY && next != DRAIN_DELIVERING);
	g_assert(next != DRAIN_EMPTY || drain->state == DRAIN_CONFIRMING);
	drain->state = next;
}

static const Peer *
find_backlog(const Cluster *cluster)
{
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (peer_takes_backlog(peer))
			return peer;
	return NULL;
}

static void
check_backlog(Drain *drain)
{
	Cluster    *cluster = drain->cluster;
	const Peer *peer = find_backlog(cluster);

	if (drain->give_ms == 0)
		drain->give_ms = vmq_now_ms() + cluster->catch_up_timeout_ms;
	if (peer != NULL && vmq_now_ms() < drain->give_ms)
		return;
	if (peer != NULL && cluster->catch_up_timeout_ms > 0)
		vmq_warn("cluster",
		         "peer %s has not taken the messages of %s within catch_up_timeout: the "
		         "sessions move now, so newer messages of their clients may arrive there "
		         "first",
		         peer_get_name(peer), cluster->node_id);
	set_state(drain, DRAIN_GIVING);
	peers_end_delivering(cluster);
}

static bool
are_retained_kept(Drain *drain)
{
	bool           is_late = vmq_now_ms() >= drain->push_ms;
	GHashTableIter iter;
	gpointer       peer;

	for (int may_send_all = 0; may_send_all <= is_late; may_send_all++) {
		g_hash_table_iter_init(&iter, drain->cluster->peers);
		while (g_hash_table_iter_next(&iter, NULL, &peer))
			if (peer_keeps_retained(peer, may_send_all))
				return true;
	}
	return false;
}

/* Returns a phrase for what the drain waits for, or NULL if it is done. The caller frees it. */
static char *
find_obstacle(Drain *drain)
{
	const Cluster *cluster = drain->cluster;
	GHashTableIter iter;
	gpointer       peer;

	if (drain->give_ms != 0 && drain->state == DRAIN_DELIVERING)
		return g_strdup("peers to take the messages that were kept for them");
	if (cluster->handover == NULL || !cluster->is_draining)
		return g_strdup("its replicas");
	if (!handover_is_complete(cluster->handover)) {
		drain->push_ms = vmq_now_ms() + PUSH_ALL_MS;
		return g_strdup(handover_get_obstacle(cluster->handover));
	}
	if (cluster->missed != NULL)
		return g_strdup("the interest of all peers");
	if (!are_retained_kept(drain))
		return g_strdup("a node that keeps the retained messages");
	if (!cluster->are_entries_kept(cluster->entries))
		return g_strdup("a node that keeps the users and bans");
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		if (!peer_is_settled(peer))
			return g_strdup_printf(peer_is_out_of_reach(peer)
			                               ? "a node that keeps the messages for %s"
			                               : "acknowledgements between it and %s",
			                       peer_get_name(peer));
	return NULL;
}

static void
on_confirmed(void *data)
{
	Cluster *cluster = data;
	Drain   *drain = cluster->drain;

	if (drain == NULL)
		return;

	g_autofree char *obstacle = find_obstacle(drain);

	set_state(drain, obstacle == NULL ? DRAIN_EMPTY : DRAIN_GIVING);
	if (obstacle != NULL) {
		vmq_timer_set(drain->timer, CHECK_MS);
		return;
	}
	cluster->is_drained = true;
	vmq_info("cluster", "the journal of %s is empty, and retires", cluster->node_id);
	drain->on_empty(drain->data);
}

static void
on_handed_over(Cluster *cluster)
{
	(void) cluster;
}

static void
on_timer(void *data)
{
	Drain   *drain = data;
	Cluster *cluster = drain->cluster;

	if (cluster->stopping)
		return;
	if (cluster->stage == CLUSTER_STARTED && drain->state == DRAIN_DELIVERING)
		check_backlog(drain);
	if (cluster->stage == CLUSTER_STARTED && drain->state != DRAIN_DELIVERING &&
	    cluster->handover == NULL)
		cluster->handover = handover_new(cluster, on_handed_over);
	/*
	 * We may hold messages for a peer that has no map and is unreachable. peers_forward() gives these to
	 * another node, but discards the records of sessions that were moving to that peer. A failover would
	 * need those records if we were killed. So a stopping node first waits until all its sessions have
	 * moved.
	 */
	if (cluster->stage == CLUSTER_STARTED &&
	    (cluster->stand_in != NULL || handover_is_complete(cluster->handover)))
		peers_forward(cluster);

	g_autofree char *obstacle = find_obstacle(drain);

	if (obstacle == NULL) {
		set_state(drain, DRAIN_CONFIRMING);
		taking_begin(cluster, NULL, on_confirmed);
		return;
	}
	if (vmq_now_ms() >= drain->log_ms) {
		drain->log_ms = vmq_now_ms() + LOG_INTERVAL_MS;
		vmq_warn("cluster",
		         "the journal of %s cannot retire yet, as it waits for %s: see `vibemqctl "
		         "cluster`",
		         cluster->node_id, obstacle);
	}
	vmq_timer_set(drain->timer, CHECK_MS);
}

void
drain_begin(Cluster *cluster, VmqInvokeFunc on_empty, void *data)
{
	Drain *drain = g_new0(Drain, 1);

	g_assert(cluster->drain == NULL);
	cluster->drain = drain;
	cluster->is_delivering = cluster->stand_in != NULL;
	drain->cluster = cluster;
	drain->state = cluster->is_delivering ? DRAIN_DELIVERING : DRAIN_GIVING;
	drain->on_empty = on_empty;
	drain->data = data;
	drain->log_ms = vmq_now_ms() + FIRST_LOG_MS;
	drain->push_ms = vmq_now_ms() + PUSH_ALL_MS;
	drain->timer = vmq_timer_new(on_timer, drain);
	vmq_timer_set(drain->timer, 0);
}

void
drain_free(Drain *drain)
{
	if (drain == NULL)
		return;
	drain->cluster->drain = NULL;
	vmq_timer_free(drain->timer);
	g_free(drain);
}
