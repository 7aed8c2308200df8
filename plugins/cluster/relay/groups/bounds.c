/* SPDX-License-Identifier: Apache-2.0 */
/* bounds.c - carries the bounds of keyed groups between this node and a peer */
#include "relay/groups/bounds.h"

#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"

/* If more bounds wait, the spool is stuck. The oldest then goes ahead of its jobs, which costs only order. */
#define MOST_WAITING 10000

typedef struct {
	uint64_t end; /* See spool_has_sent(). */
	VmqStamp bound;
	bool     is_blocked;
	char     group[];
} Waiting;

static VmqNodeBound *
find_node(GArray *nodes, const Peer *peer)
{
	for (guint i = 0; i < nodes->len; i++)
		if (vmq_addr_equal(g_array_index(nodes, VmqNodeBound, i).sink, peer_get_sink(peer)))
			return &g_array_index(nodes, VmqNodeBound, i);
	return NULL;
}

/* ---- sending ---- */

void
bounds_flush(Peer *peer)
{
	while (peer->bounds.length > 0 && peer_get_dialled(peer) != NULL &&
	       (spool_has_sent(peer_get_spool(peer), &((Waiting *) peer->bounds.head->data)->end) ||
	        peer->bounds.length > MOST_WAITING)) {
		g_autofree Waiting *first = g_queue_pop_head(&peer->bounds);
		g_autoptr(GByteArray) frame = g_byte_array_new();

		frame_put_bound(frame, first->group, first->bound, first->is_blocked);
		link_send(peer_get_dialled(peer), frame);
		vmq_counter_add(peer->cluster->counters.bounds_out, 1);
	}
}

static VmqNodeBound
get_told(const VmqGroupBounds *state, const Peer *peer)
{
	const VmqNodeBound *told = find_node(state->told, peer);

	return told != NULL ? *told : (VmqNodeBound){.bound = state->for_others};
}

void
bounds_tell(Peer *peer, const VmqGroupBounds *state, const VmqGroupBounds *former)
{
	const Link  *link = peer_get_dialled(peer);
	VmqNodeBound told = get_told(state, peer);
	VmqNodeBound known =
		former != NULL ? get_told(former, peer) : (VmqNodeBound){.bound = VMQ_JOBS_NONE};
	bool is_news = told.bound != known.bound || told.is_blocked != known.is_blocked;

	if ((!is_news && !told.is_repeated) || link == NULL || !link_is_vibemqd(link))
		return;

	Waiting *waiting = g_malloc(sizeof(Waiting) + strlen(state->group) + 1);

	*waiting = (Waiting){spool_next_number(peer_get_spool(peer)), told.bound, told.is_blocked};
	g_stpcpy(waiting->group, state->group);
	g_queue_push_tail(&peer->bounds, waiting);
	bounds_flush(peer);
}

void
bounds_restart(Peer *peer)
{
	g_autoptr(GList) states = g_hash_table_get_values(peer->cluster->bounds);

	g_queue_clear_full(&peer->bounds, g_free);
	for (const GList *state = states; state != NULL; state = state->next)
		bounds_tell(peer, state->data, NULL);
}

/* ---- receiving ---- */

void
bounds_take(const Peer *peer, const Frame *frame)
{
	g_autofree char *group = g_strndup((const char *) frame->topic.data, frame->topic.size);
	Trailer          trailer;

	trailer_decode(frame->trailer, &trailer);
	if (group != NULL && g_str_has_prefix(group, "$share/") && vmq_filter_is_valid(group))
		vmq_group_hear_bound(group, peer->name,
		                     (VmqNodeBound){peer_get_sink(peer), frame->number,
		                                    .is_blocked = trailer.flags & TRAILER_BLOCKED});
}

void
bounds_forget(const Peer *peer)
{
	g_autoptr(GList) groups = g_hash_table_get_keys(peer->cluster->bounds);
	VmqNodeBound none = {peer_get_sink(peer), VMQ_JOBS_NONE};

	for (GList *group = groups; group != NULL && !peer->cluster->stopping; group = group->next)
		vmq_group_hear_bound(group->data, peer->name, none);
}

VmqNodeBound *
bounds_find_credit(const Peer *peer, const char *group)
{
	GHashTable     *all = peer->cluster->bounds;
	VmqGroupBounds *state = g_hash_table_size(all) > 0 ? g_hash_table_lookup(all, group) : NULL;
	VmqNodeBound   *heard = state != NULL ? find_node(state->heard, peer) : NULL;

	return heard != NULL && heard->bound >= VMQ_JOBS_OLDEST ? heard : NULL;
}
