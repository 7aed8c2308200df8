/* SPDX-License-Identifier: Apache-2.0 */
/* peer_groups.c - another node: its members of shared groups, and messages for them */
#include "relay/groups/peer_groups.h"

#include "relay/groups/credit.h"
#include "relay/groups/groups.h"
#include "relay/groups/missed.h"
#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"

#include <string.h>

#include <internal/membership.h>
#include <vibemq/hash.h>

#define LOG_INTERVAL_MS 10000

/* Memory for a group besides four copies of its name: three here, and one in the router. */
#define GROUP_OVERHEAD_BYTES 800

struct PeerGroups {
	GHashTable *members; /* name -> GroupState */
	bool        are_told;
	uint64_t    first_unmoved; /* see peer_move_messages(); the number of a message */
};

/* ---- the members on the peer's node ---- */

/*
 * The peer takes part in the choice of members. While its link is down, messages would have to
 * wait, so its members count as if they were away. So they do with a stand-in, which may not have told its own yet.
 */
static void
tell_broker(Peer *peer, const char *name, const GroupState *state)
{
	VmqMembers members = state->members;

	if (!peer_has_sink(peer))
		return;
	if (peer_get_dialled(peer) == NULL ||
	    link_can(peer_get_dialled(peer), CLUSTER_CAP_STAND_IN))
		members = (VmqMembers){.n_away = members.n_connected + members.n_away};
	vmq_group_set_node(peer_get_sink(peer), name, members, peer->name);
	vmq_group_set_membership(peer_get_sink(peer), name, state->membership);
	vmq_group_set_max_packet(peer_get_sink(peer), name, state->max_packet);
	credits_reset(peer->credits, name, members.n_connected);
	missed_note_remote(peer->cluster->missed, name, members.n_connected + members.n_away > 0);
}

void
peer_join_groups(Peer *peer)
{
	GHashTableIter iter;
	gpointer       name, members;

	g_hash_table_iter_init(&iter, peer->groups->members);
	while (g_hash_table_iter_next(&iter, &name, &members))
		tell_broker(peer, name, members);
	missed_give(peer->cluster->missed);
}

static void
count_group(Peer *peer, const char *name, int step)
{
	const GroupState *state = g_hash_table_lookup(peer->groups->members, name);
	size_t            bytes = GROUP_OVERHEAD_BYTES + 4 * strlen(name);

	if (state->membership != NULL)
		bytes += GROUP_OVERHEAD_BYTES + 4 * g_bytes_get_size(state->membership);
	peer->cluster->group_bytes += step > 0 ? bytes : -bytes;
}

static void
remove_group(Peer *peer, const char *name)
{
	if (!g_hash_table_contains(peer->groups->members, name))
		return;
	tell_broker(peer, name, &(GroupState){0});
	credits_reset(peer->credits, name, 0);
	count_group(peer, name, -1);
	g_hash_table_remove(peer->groups->members, name);
}

static void
set_group(Peer *peer, const char *name, VmqMembers members, const Trailer *trailer)
{
	Cluster *cluster = peer->cluster;
	size_t   group_size;

	vmq_filter_strip_share(name, &group_size);
	if (group_size == 0 || !vmq_filter_is_valid(name))
		return;
	if (members.n_connected + members.n_away == 0) {
		remove_group(peer, name);
		return;
	}
	if (!g_hash_table_contains(peer->groups->members, name)) {
		if (cluster->group_bytes > cluster->max_filter_bytes) {
			vmq_counter_add(cluster->counters.too_many_filters, 1);
			vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
			                 "peer %s: members of group=%s there get no messages from "
			                 "this node: the groups of all peers take too much memory "
			                 "(max_filter_bytes)",
			                 peer->name, name);
			return;
		}
	} else {
		count_group(peer, name, -1);
	}

	GroupState state = {members, .max_packet = (uint32_t) MIN(trailer->max_frame, UINT32_MAX)};
	VmqBytes   membership = trailer->membership;

	if (membership.size > 0 && cluster->group_bytes <= cluster->max_filter_bytes)
		state.membership = g_bytes_new(membership.data, membership.size);
	g_hash_table_insert(peer->groups->members, g_strdup(name), g_memdup2(&state, sizeof(state)));
	count_group(peer, name, 1);
	tell_broker(peer, name, &state);
}

void
peer_restore_group(Peer *peer, const char *name)
{
	set_group(peer, name, (VmqMembers){.n_away = 1}, &(Trailer) TRAILER_INIT);
}

/* The first frame of a link replaces all groups. New ones come first, so that none is missing. */
void
peer_take_groups(Peer *peer, const Frame *frame)
{
	g_autoptr(GHashTable) named =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	FrameStrings rest = frame->groups;
	FrameGroup   group;
	Trailer      trailer = TRAILER_INIT;

	if (rest.n == 1)
		trailer_decode(frame->trailer, &trailer);
	while (frame_next_group(&rest, &group)) {
		char *name = g_strndup((const char *) group.name.data, group.name.size);

		set_group(peer, name, group.members, &trailer);
		g_hash_table_add(named, name);
	}
	if (!frame->is_first) {
		missed_give_if_rested(peer->cluster->missed);
		return;
	}
	missed_give(peer->cluster->missed);

	g_autofree gpointer *known = g_hash_table_get_keys_as_array(peer->groups->members, NULL);

	for (unsigned i = 0; known[i] != NULL; i++)
		if (!g_hash_table_contains(named, known[i]))
			remove_group(peer, known[i]);
	bounds_forget(peer);
	peer->groups->are_told = true;
	peer_note_change(peer);
}

bool
peer_has_groups(const Peer *peer)
{
	return g_hash_table_size(peer->groups->members) > 0;
}

bool
peer_has_told_groups(const Peer *peer)
{
	return peer->groups->are_told;
}

/* A journal of the map that has not told its groups over its present link may have got a member. */
bool
peers_have_told_members(const Cluster *cluster)
{
	FOR_EACH_PEER (peer, cluster)
		if (peer->rules->is_awaited &&
		    (!peer->groups->are_told || peer_get_accepted(peer) == NULL))
			return false;
	return true;
}

bool
peer_owes_groups(const Peer *peer)
{
	return peer->rules->is_awaited && !peer->groups->are_told;
}

void
peer_forget_groups(Peer *peer)
{
	g_autofree gpointer *known = g_hash_table_get_keys_as_array(peer->groups->members, NULL);

	for (unsigned i = 0; known[i] != NULL; i++)
		remove_group(peer, known[i]);
	bounds_forget(peer);
}

/* ---- the members on this node ---- */

void
peer_send_groups(Peer *peer)
{
	if (peer_get_dialled(peer) != NULL)
		groups_send_all(peer->cluster->groups, peer_get_dialled(peer));
	bounds_restart(peer);
}

static void
send_change(Peer *peer, const GByteArray *frame)
{
	Link *link = peer_get_dialled(peer);

	if (link == NULL || !link_is_vibemqd(link) || link_get_told(link) != NULL)
		return;
	if (link_get_other_unsent(link) < peer->cluster->max_unsent_bytes)
		link_send(link, frame);
	else
		link_set_told(link, ""); /* it gets all of them when it reads again */
}

void
peers_send_group_change(const Cluster *cluster, const GByteArray *frame)
{
	FOR_EACH_PEER (peer, cluster)
		send_change(peer, frame);
}

void
peers_take_bounds(VmqGroupBounds *state, void *data)
{
	const Cluster *cluster = data;

	FOR_EACH_PEER (peer, cluster) {
		bounds_tell(peer, state, g_hash_table_lookup(cluster->bounds, state->group));
		credits_note_change(peer->credits, state->group);
	}
	g_hash_table_replace(cluster->bounds, state->group, state);
	if (state->for_others == VMQ_JOBS_NONE && state->heard->len == 0)
		g_hash_table_remove(cluster->bounds, state->group);
}

/* ---- messages ---- */

void
peer_send_to_group(Peer *peer, const VmqMsg *msg, const VmqGrant *grant)
{
	g_autofree char *group = vmq_group_name(peer->cluster->host, grant->group);

	if (group == NULL)
		return; /* no node has a member any more */

	g_autoptr(VmqMsg) copy = groups_copy(msg, group, vmq_msg_get_refusals(msg));

	outbox_send(peer->outbox, copy, grant);
	credits_note_sent(peer->credits, copy);
}

/* The new number of members goes first. So the peer does not choose this node again. */
static void
refuse(Peer *peer, VmqDraft *draft, uint64_t returns)
{
	groups_update(peer->cluster->groups, draft->group);
	draft->n_refusals = (uint8_t) MIN(draft->n_refusals + 1, VMQ_MAX_REFUSALS);

	g_autoptr(VmqMsg) msg = vmq_msg_new(draft);

	vmq_group_set_returns(draft->group, msg, returns);
	outbox_send(peer->outbox, msg, NULL);
}

VmqReason
peer_publish_to_group(Peer *peer, VmqDraft *draft, uint64_t returns)
{
	Cluster  *cluster = peer->cluster;
	bool      is_returned = g_str_equal(draft->origin, cluster->key);
	VmqReason reason;

	if (is_returned)
		draft->origin = NULL;
	vmq_group_set_draft_returns(returns);
	reason = is_returned && draft->n_refusals == VMQ_MAX_REFUSALS
	                 ? VMQ_REASON_NO_MATCHING_SUBSCRIBERS
	                 : vmq_publish(cluster->host, draft);
	vmq_group_set_draft_returns(0);
	if (reason == VMQ_REASON_SUCCESS && !is_returned)
		credits_note_received(peer->credits, draft);
	if (reason != VMQ_REASON_NO_MATCHING_SUBSCRIBERS)
		return reason;
	if (!is_returned) {
		refuse(peer, draft, returns);
		return reason;
	}

	g_autoptr(VmqMsg) msg = vmq_msg_new(draft);

	vmq_group_set_returns(draft->group, msg, returns);
	groups_choose_again(cluster->groups, msg);
	return reason;
}

typedef struct {
	const Peer *peer;
	bool        may_return; /* the peer may still send the messages to its clients */
	GPtrArray  *found;
} Search;

static void
find_for_groups(VmqMsg *msg, uint64_t number, bool is_sent, void *data)
{
	const Search *search = data;

	if (vmq_msg_get_group(msg) == NULL)
		return;
	/* A client may have got a QoS 2 message, so no other may get it [MQTT-4.8.2-5]. */
	if (vmq_msg_get_qos(msg) == 2 ? !is_sent && !search->may_return
	                              : number >= search->peer->groups->first_unmoved)
		g_ptr_array_add(search->found, vmq_msg_ref(msg));
}

static void
choose_others(Peer *peer, const GPtrArray *msgs)
{
	for (guint i = 0; i < msgs->len; i++)
		groups_choose_again(peer->cluster->groups, msgs->pdata[i]);
}

void
peer_move_messages(Peer *peer)
{
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	Search search = {peer, true, found};

	spool_foreach(peer_get_spool(peer), false, find_for_groups, &search);
	/* They would come twice if the peer returned. */
	spool_drop_qos0_jobs(peer_get_spool(peer));
	peer->groups->first_unmoved = spool_next_number(peer_get_spool(peer));
	choose_others(peer, found);
}

void
peer_drop_messages(Peer *peer, bool only_sent)
{
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	Search search = {peer, false, found};

	spool_foreach(peer_get_spool(peer), only_sent, find_for_groups, &search);
	if (only_sent) {
		spool_drop_sent(peer_get_spool(peer));
	} else {
		outbox_drop_overflow(peer->outbox);
		spool_clear(peer_get_spool(peer));
	}
	choose_others(peer, found);
}

/* ---- life ---- */

void
peer_groups_init(Peer *peer)
{
	peer->groups = g_new0(struct PeerGroups, 1);
	peer->groups->members =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, group_state_free);
}

void
peer_groups_clear(Peer *peer)
{
	peer_forget_groups(peer);
	g_hash_table_unref(peer->groups->members);
	g_free(peer->groups);
}
