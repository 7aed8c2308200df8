/* SPDX-License-Identifier: Apache-2.0 */
/* choice.c - the hook on_choose_node: which of the nodes that are alive does something for all */
#include "choice.h"

#include "gossip/gossip.h"
#include "relay/peer.h"

/*
 * The node with the highest score does it (rendezvous hashing). So several tasks are spread over the nodes,
 * and when one dies, only its own tasks go to others.
 */
static guint
get_score(const char *node, const char *task)
{
	g_autofree char *text = g_strconcat(node, "\n", task, NULL);

	return g_str_hash(text);
}

VmqVerdict
choice_make(void *state, const char *task)
{
	const Cluster *cluster = state;
	guint          own_score;

	if (cluster->takeover == NULL)
		return VMQ_NEXT;
	if (cluster->stand_in != NULL || cluster->stopping ||
	    (cluster->readiness != NULL && !cluster->is_ready))
		return VMQ_DENY;
	own_score = get_score(cluster->node_id, task);
	FOR_EACH_PEER (peer, cluster) {
		const char *name = peer_get_name(peer);
		guint       score = get_score(name, task);

		if (gossip_is_present(cluster->gossip, name) && !peer_is_stand_in(peer) &&
		    !peer->entry.is_draining &&
		    (score > own_score ||
		     (score == own_score && strcmp(name, cluster->node_id) > 0)))
			return VMQ_DENY;
	}
	return VMQ_ALLOW;
}
