/* SPDX-License-Identifier: Apache-2.0 */
/* accepted.c - the links that a peer has dialled */
#include "relay/links/accepted.h"

#include "link/protection.h"
#include "relay/interest/interest.h"

/* Newer links wait this long until the oldest ends, and then this long for its answer to a Ping. */
#define OLDEST_TIMEOUT_MS 1000

/* A node that works properly does not dial more often before its oldest link has been closed. */
#define MAX_LINKS 4

/* A node whose link has ended may have sent a retained message to only some of the others. */
#define COMPARE_AFTER_LOSS_MS 5000

#define LOG_INTERVAL_MS 10000

struct Accepted {
	Peer      *peer;
	Cluster   *cluster;
	PeerFunc   on_oldest, on_removed;
	GPtrArray *links;      /* the oldest first */
	VmqTimer  *timer;      /* runs while others wait for the end of the oldest */
	bool       is_probing; /* the oldest was sent a Ping, to see whether it is alive */
};

unsigned
accepted_count(const Accepted *accepted)
{
	return accepted->links->len;
}

Link *
accepted_get(const Accepted *accepted, unsigned i)
{
	return i < accepted->links->len ? accepted->links->pdata[i] : NULL;
}

Link *
peer_get_accepted(const Peer *peer)
{
	return accepted_get(peer->accepted, 0);
}

bool
peer_is_stand_in(const Peer *peer)
{
	for (unsigned i = 0; i < accepted_count(peer->accepted); i++)
		if (link_can(accepted_get(peer->accepted, i), CLUSTER_CAP_STAND_IN))
			return true;
	return false;
}

/* ---- their order ---- */

static void
await_end_of_oldest(Accepted *accepted)
{
	accepted->is_probing = false;
	vmq_timer_set(accepted->timer, OLDEST_TIMEOUT_MS);
}

static void
read_oldest(Accepted *accepted)
{
	if (accepted->links->len > 1)
		await_end_of_oldest(accepted);
	accepted->on_oldest(accepted->peer);
}

void
accepted_remove(Accepted *accepted, Link *link)
{
	Cluster *cluster = accepted->cluster;
	bool     was_oldest = link == peer_get_accepted(accepted->peer);

	if (cluster->gossip != NULL)
		gossip_reintroduce(cluster->gossip, accepted->peer->name);
	g_ptr_array_remove(accepted->links, link);
	accepted->peer->last_link_ms = vmq_now_ms();
	cluster->compare_ms =
		MIN(cluster->compare_ms, accepted->peer->last_link_ms + COMPARE_AFTER_LOSS_MS);
	if (accepted->links->len == 0 && accepted->peer->life == PEER_DEAD)
		peer_tell(accepted->peer, PEER_EVENT_ENDED);
	if (was_oldest)
		read_oldest(accepted);
	peer_tell(accepted->peer, PEER_EVENT_HUNG_UP);
	accepted->on_removed(accepted->peer);
	cluster->on_peer_changed(cluster);
}

/* The oldest link has not ended by itself. If it answers a Ping, two nodes have the same name. */
static void
on_oldest_timer(void *data)
{
	Accepted *accepted = data;
	Link     *link = peer_get_accepted(accepted->peer);

	if (accepted->links->len < 2)
		return;
	if (!accepted->is_probing) {
		accepted->is_probing = true;
		link_probe(link);
		vmq_timer_set(accepted->timer, OLDEST_TIMEOUT_MS);
	} else if (link_has_answered(link)) {
		vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
		                 "peer %s is at %s; a link from %s whose node has the same "
		                 "name was closed: each node needs a node_id of its own",
		                 accepted->peer->name, link_get_address(link),
		                 link_get_address(accepted->links->pdata[1]));
		g_ptr_array_set_size(accepted->links, 1);
	} else {
		vmq_info("cluster",
		         "peer %s: the link from %s does not answer; a newer one replaces it",
		         accepted->peer->name, link_get_address(link));
		accepted_remove(accepted, link);
	}
}

/*
 * A node that dials again does not need its older link. But if it was started again in between,
 * that link may still have messages of its former process, which were sent before all that comes
 * over the new one. So the new link is read when the older one has ended.
 */
void
accepted_add(Accepted *accepted, Link *link)
{
	const Link *oldest = peer_get_accepted(accepted->peer);
	uint64_t    process = link_get_process(link);

	/*
	 * Older links of the same process: unacknowledged messages will be sent again. Without a map, a
	 * process that stands in for a node has the same number, and if the node still lives, the one
	 * that has a link keeps it.
	 */
	for (guint i = accepted->links->len; i > 0 && process != 0; i--) {
		const Link *old = accepted->links->pdata[i - 1];

		if (accepted->peer->rules->follows_map ||
		    (link_get_process(old) == process &&
		     link_can(old, CLUSTER_CAP_STAND_IN) == link_can(link, CLUSTER_CAP_STAND_IN)))
			g_ptr_array_remove_index(accepted->links, i - 1);
	}
	if (accepted->links->len == MAX_LINKS)
		g_ptr_array_remove_index(accepted->links, MAX_LINKS - 1);
	g_ptr_array_add(accepted->links, link);
	link_set_reading(link, false);
	if (peer_get_accepted(accepted->peer) != oldest)
		read_oldest(accepted);
	else if (accepted->links->len == 2)
		await_end_of_oldest(accepted);
}

void
accepted_close(Accepted *accepted, Link *link, const char *why)
{
	vmq_debug("cluster", "peer %s: its link from %s is down: %s", accepted->peer->name,
	          link_get_address(link), why);
	accepted_remove(accepted, link);
}

void
accepted_close_refused(Accepted *accepted)
{
	for (guint i = accepted->links->len; i > 0; i--) {
		Link *link = accepted->links->pdata[i - 1];

		if (!protection_allows(accepted->cluster->protection, link, false))
			accepted_close(accepted, link, "its key is not accepted any more");
	}
}

/* ---- what the peer is told ---- */

void
accepted_send_sums_over(Accepted *accepted, Link *link)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	uint64_t sums[VMQ_RETAINED_PARTS];

	/* A stand-in has left out the retained messages that its node has, and wants none back. */
	if (!link_is_vibemqd(link) || accepted->cluster->stand_in != NULL)
		return;
	vmq_retained_slice_totals(sums);
	frame_put_retained_sums(frame, sums);
	link_send(link, frame);
}

void
accepted_send_sums(Accepted *accepted)
{
	Link *link = peer_get_accepted(accepted->peer);

	/* A peer that does not read gets them at the next comparison. */
	if (link != NULL && link_get_unsent(link) < accepted->cluster->max_unsent_bytes)
		accepted_send_sums_over(accepted, link);
}

void
accepted_send_interest_change(Accepted *accepted, const char *filter, bool is_lazy)
{
	for (guint i = 0; i < accepted->links->len; i++) {
		Link *link = accepted->links->pdata[i];

		if (!link_is_vibemqd(link))
			continue;
		if (link_get_unsent(link) < accepted->cluster->max_unsent_bytes) {
			interest_send_change(accepted->cluster->interest, link, filter, is_lazy);
			continue;
		}
		if (link_get_told(link) == NULL)
			vmq_info("cluster",
			         "peer %s does not read changes of subscriptions "
			         "(max_unsent_bytes): it is told all filters when it reads again",
			         accepted->peer->name);
		link_set_told(link, "");
	}
}

Accepted *
accepted_new(Peer *peer, PeerFunc on_oldest, PeerFunc on_removed)
{
	Accepted *accepted = g_new(Accepted, 1);

	*accepted = (Accepted){peer,
	                       peer->cluster,
	                       on_oldest,
	                       on_removed,
	                       .links = g_ptr_array_new_with_free_func((GDestroyNotify) link_free),
	                       .timer = vmq_timer_new(on_oldest_timer, accepted)};
	return accepted;
}

void
accepted_free(Accepted *accepted)
{
	vmq_timer_free(accepted->timer);
	g_ptr_array_unref(accepted->links);
	g_free(accepted);
}
