/* SPDX-License-Identifier: Apache-2.0 */
/* overflow.c - decides when the spool for a member of the map goes on in a queue on disk */
#include "relay/outgoing/overflow.h"

#include "link/move_message.h"

#include <vibemq/segment.h>

/* The journal has the queue under this name, followed by the key of its peer. */
#define NAME_PREFIX "cluster/spool/"

/* It begins when this part of limits.memory_limit waits, or half of what the spool may have in memory. */
#define MEMORY_DIVISOR 16
#define LEAST_BYTES    (UINT64_C(4) << 20)

#define LOG_INTERVAL_MS 60000

/* It never takes more of the shelf than it leaves to other queues. */
static uint64_t
get_limit(const Peer *peer, uint64_t bytes)
{
	return MIN(peer->cluster->max_spool_disk_bytes, (bytes + vmq_shelf_get_room()) / 2);
}

bool
overflow_has_room(const Peer *peer, const Spool *spool)
{
	uint64_t bytes = vmq_sink_queue_get_bytes(spool_get_queue(spool));

	return peer_is_listed(peer) && peer->cluster->stage >= CLUSTER_RESTORED &&
	       vmq_sink_queues_can_seal() && bytes < get_limit(peer, bytes);
}

static bool
is_due(const Cluster *cluster, const Spool *spool)
{
	uint64_t  memory = vmq_memory_get_limit() / MEMORY_DIVISOR;
	SpoolSize size = spool_get_size(spool);

	return spool_has_overflow(spool) || size.n >= cluster->max_spool_messages / 2 ||
	       size.bytes >= cluster->max_spool_bytes / 2 ||
	       (memory != 0 && size.bytes >= MAX(memory, LEAST_BYTES));
}

/* Sessions that move, and their marks, stay in memory, where moves look for them. */
bool
overflow_take(const Peer *peer, Spool *spool, VmqMsg *msg, const VmqGrant *grant, VmqTimer *timer)
{
	if (vmq_msg_get_qos(msg) == 0 || move_message_must_arrive(msg) ||
	    !is_due(peer->cluster, spool) || !overflow_has_room(peer, spool))
		return false;

	uint64_t bytes = vmq_sink_queue_get_bytes(spool_get_queue(spool));

	if (spool_get_queue(spool) == NULL) {
		g_autofree char *name = g_strconcat(NAME_PREFIX, peer->key, NULL);

		vmq_info_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: many messages wait for it, so further ones go to disk",
		                 peer->name);
		spool_set_queue(spool, vmq_sink_queue_new(name, timer));
	} else if (bytes > get_limit(peer, bytes) / 2) {
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s: its spool on disk is half full, and will drop messages "
		                 "(max_spool_disk_bytes). Start or remove that node",
		                 peer->name);
	}
	spool_add_to_queue(spool, msg, grant);
	return true;
}

void
overflow_restore(const Peer *peer, Spool *spool, VmqTimer *timer)
{
	g_autofree char *name = g_strconcat(NAME_PREFIX, peer->key, NULL);

	spool_set_queue(spool, vmq_sink_queue_claim(name, timer));
}
