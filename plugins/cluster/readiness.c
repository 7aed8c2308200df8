/* SPDX-License-Identifier: Apache-2.0 */
/* readiness.c - decides when a node that was just started is ready */
#include "readiness.h"

#include "entries.h"
#include "migration/moves.h"
#include "ownership/takeover.h"
#include "relay/peer.h"

struct Readiness {
	Cluster  *cluster;
	VmqTimer *join_timer;
	unsigned  join_timeout_ms;
	bool      is_join_over; /* join_timeout has passed */
};

/* vmq_set_waiting() needs strings that last. There are few: each peer has three at most. */
static const char *
phrase(const char *missing, const Peer *peer)
{
	g_autofree char *text = g_strdup_printf("%s %s", missing, peer_get_name(peer));

	return g_intern_string(text);
}

/* Returns a phrase for the first thing that the node still waits for; NULL: nothing. */
static const char *
find_missing(const Readiness *readiness)
{
	const Cluster *cluster = readiness->cluster;
	GHashTableIter iter;
	gpointer       peer;

	if (cluster->has_map && cluster->awaited != NULL)
		return cluster->awaited;
	if (cluster->has_map && (cluster->stage != CLUSTER_STARTED || !cluster->is_listed))
		return "its journal";
	if (g_hash_table_size(cluster->peers) == 0)
		return readiness->is_join_over ? NULL : "an answer to gossip";
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer)) {
		PeerJoinStep step = peer_get_join_step(peer);

		if (step == PEER_JOIN_LINKS && !readiness->is_join_over)
			return phrase("links with", peer);
		if (step == PEER_JOIN_RETAINED)
			return phrase("the spool and the retained messages of", peer);
		if (entries_are_awaited(cluster->entries, peer) && !readiness->is_join_over)
			return phrase("the users and bans of", peer);
	}
	if (!readiness->is_join_over && !gossip_knows_all(cluster->gossip))
		return "gossip to name all nodes";
	if (cluster->lacks_copy && !readiness->is_join_over)
		return "a replica of its journal";
	return NULL;
}

void
readiness_update(Readiness *readiness)
{
	if (readiness == NULL || readiness->cluster->is_ready || readiness->cluster->stopping)
		return;

	const char *missing = find_missing(readiness);

	readiness->cluster->is_ready = missing == NULL;
	if (missing == NULL) {
		vmq_timer_stop(readiness->join_timer);
		takeover_has_joined(readiness->cluster->takeover);
		moves_have_joined(readiness->cluster->moves);
	}
	vmq_set_waiting(readiness->cluster->host, missing);
}

static void
on_join_timeout(void *data)
{
	Readiness  *readiness = data;
	const char *missing = find_missing(readiness);

	if (g_hash_table_size(readiness->cluster->peers) == 0)
		vmq_warn("cluster",
		         "no other node answered within join_timeout: this node serves its clients "
		         "alone until one does. If a cluster is running, check the names of the "
		         "seeds and the firewall, and look for \"was refused\" in a seed's log");
	readiness->is_join_over = true;
	if (g_hash_table_size(readiness->cluster->peers) > 0 && missing != NULL)
		vmq_warn("cluster", "join_timeout is over: %s for %s",
		         find_missing(readiness) == missing ? "still waiting"
		                                            : "not waiting any longer",
		         missing);
	readiness_update(readiness);
}

Readiness *
readiness_new(Cluster *cluster, unsigned join_timeout_ms)
{
	Readiness *readiness = g_new0(Readiness, 1);

	readiness->cluster = cluster;
	readiness->join_timer = vmq_timer_new(on_join_timeout, readiness);
	readiness->join_timeout_ms = join_timeout_ms;
	readiness->is_join_over = join_timeout_ms == 0;
	readiness_update(readiness);
	return readiness;
}

void
readiness_start(Readiness *readiness)
{
	if (readiness != NULL && !readiness->cluster->is_ready && !readiness->is_join_over)
		vmq_timer_set(readiness->join_timer, readiness->join_timeout_ms);
}

void
readiness_free(Readiness *readiness)
{
	if (readiness == NULL)
		return;
	vmq_timer_free(readiness->join_timer);
	g_free(readiness);
}
