/* SPDX-License-Identifier: Apache-2.0 */
/* peer_groups.c - another node: its members of shared groups, and messages for them */
#include "relay/groups.h"
#include "relay/missed.h"
#include "relay/peer_priv.h"

#include <string.h>

#include <vibemq/hash.h>

#define LOG_INTERVAL_MS 10000

/* Memory for a group besides three copies of its name: two here, and one in the router. */
#define GROUP_OVERHEAD_BYTES 600

/* ---- the members on the peer's node ---- */

/*
 * The peer takes part in the choice of members. While its link is down, messages would have to
 * wait, so its members count as if they were away.
 */
static void
tell_broker(Peer *peer, const char *name, VmqMembers members)
{
	if (vmq_addr_is_none(peer->sink))
		return;
	if (peer->up_ms == 0)
		members = (VmqMembers){.n_away = members.n_connected + members.n_away};
	vmq_group_set_members(peer->sink, name, members);
	missed_note_remote(peer->cluster->missed, name, members.n_connected + members.n_away > 0);
}

void
peer_join_groups(Peer *peer)
{
	GHashTableIter iter;
	gpointer       name, members;

	g_hash_table_iter_init(&iter, peer->groups);
	while (g_hash_table_iter_next(&iter, &name, &members))
		tell_broker(peer, name, *(const VmqMembers *) members);
	missed_give(peer->cluster->missed);
}

static void
count_group(Peer *peer, const char *name, int step)
{
	size_t bytes = GROUP_OVERHEAD_BYTES + 3 * strlen(name);

	peer->cluster->group_bytes += step > 0 ? bytes : -bytes;
}

static void
remove_group(Peer *peer, const char *name)
{
	if (!g_hash_table_contains(peer->groups, name))
		return;
	tell_broker(peer, name, (VmqMembers){0});
	count_group(peer, name, -1);
	g_hash_table_remove(peer->groups, name);
}

static void
set_group(Peer *peer, const char *name, VmqMembers members)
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
	if (!g_hash_table_contains(peer->groups, name)) {
		if (cluster->group_bytes > cluster->max_filter_bytes) {
			vmq_counter_add(cluster->counters.too_many_filters, 1);
			vmq_warn_limited(LOG_INTERVAL_MS, "cluster",
			                 "peer %s: members of group=%s there get no messages from "
			                 "this node: the groups of all peers take too much memory "
			                 "(max_filter_bytes)",
			                 peer->name, name);
			return;
		}
		count_group(peer, name, 1);
	}
	g_hash_table_insert(peer->groups, g_strdup(name), g_memdup2(&members, sizeof(members)));
	tell_broker(peer, name, members);
}

void
peer_restore_group(Peer *peer, const char *name)
{
	set_group(peer, name, (VmqMembers){.n_away = 1});
}

/* The first frame of a link replaces all groups. New ones come first, so that none is missing. */
void
peer_take_groups(Peer *peer, const Frame *frame)
{
	g_autoptr(GHashTable) named =
		g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	FrameStrings rest = frame->groups;
	FrameGroup   group;

	while (frame_next_group(&rest, &group)) {
		char *name = g_strndup((const char *) group.name.data, group.name.size);

		set_group(peer, name, group.members);
		g_hash_table_add(named, name);
	}
	if (!frame->is_first) {
		missed_give_if_rested(peer->cluster->missed);
		return;
	}
	missed_give(peer->cluster->missed);

	g_autofree gpointer *known = g_hash_table_get_keys_as_array(peer->groups, NULL);

	for (unsigned i = 0; known[i] != NULL; i++)
		if (!g_hash_table_contains(named, known[i]))
			remove_group(peer, known[i]);
	peer->groups_received = true;
	peer->cluster->on_peer_changed(peer->cluster);
}

bool
peer_owes_groups(const Peer *peer)
{
	return peer->journal != 0 && !peer->groups_received;
}

void
peer_forget_groups(Peer *peer)
{
	g_autofree gpointer *known = g_hash_table_get_keys_as_array(peer->groups, NULL);

	for (unsigned i = 0; known[i] != NULL; i++)
		remove_group(peer, known[i]);
}

/* ---- the members on this node ---- */

void
peer_send_groups(Peer *peer)
{
	if (peer->up_ms != 0)
		groups_send_all(peer->cluster->groups, peer->dialled);
}

static void
send_change(Peer *peer, const GByteArray *frame)
{
	if (peer->up_ms == 0 || !peer->knows_groups || link_get_told(peer->dialled) != NULL)
		return;
	if (link_get_unsent(peer->dialled) < peer->cluster->max_unsent_bytes)
		link_send(peer->dialled, frame);
	else
		link_set_told(peer->dialled, ""); /* it gets all of them when it reads again */
}

void
peers_send_group_change(const Cluster *cluster, const GByteArray *frame)
{
	GHashTableIter iter;
	gpointer       peer;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		send_change(peer, frame);
}

/* ---- messages ---- */

void
peer_send_to_group(Peer *peer, const VmqMsg *msg, uint32_t number)
{
	g_autofree char *group = vmq_group_name(peer->cluster->host, number);

	if (group == NULL)
		return; /* no node has a member any more */

	g_autoptr(VmqMsg) copy = groups_copy(msg, group, vmq_msg_get_refusals(msg));

	peer_send(peer, copy);
}

/* The new number of members goes first. So the peer does not choose this node again. */
static void
refuse(Peer *peer, VmqDraft *draft)
{
	groups_update(peer->cluster->groups, draft->group);
	draft->n_refusals = (uint8_t) MIN(draft->n_refusals + 1, VMQ_MAX_REFUSALS);

	g_autoptr(VmqMsg) msg = vmq_msg_new(draft);

	peer_send(peer, msg);
}

VmqReason
peer_publish_to_group(Peer *peer, VmqDraft *draft)
{
	Cluster  *cluster = peer->cluster;
	bool      is_returned = g_str_equal(draft->origin, cluster->key);
	VmqReason reason;

	if (is_returned)
		draft->origin = NULL;
	reason = is_returned && draft->n_refusals == VMQ_MAX_REFUSALS
	                 ? VMQ_REASON_NO_MATCHING_SUBSCRIBERS
	                 : vmq_publish(cluster->host, draft);
	if (reason != VMQ_REASON_NO_MATCHING_SUBSCRIBERS)
		return reason;
	if (!is_returned) {
		refuse(peer, draft);
		return reason;
	}

	g_autoptr(VmqMsg) msg = vmq_msg_new(draft);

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
	                              : number >= search->peer->first_unmoved)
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

	spool_foreach(peer->spool, false, find_for_groups, &search);
	peer->first_unmoved = spool_next_number(peer->spool);
	choose_others(peer, found);
}

void
peer_drop_messages(Peer *peer, bool only_sent)
{
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	Search search = {peer, false, found};

	spool_foreach(peer->spool, only_sent, find_for_groups, &search);
	if (only_sent)
		spool_drop_sent(peer->spool);
	else
		spool_clear(peer->spool);
	choose_others(peer, found);
}

/* ---- life ---- */

void
peer_groups_init(Peer *peer)
{
	peer->groups = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
}

void
peer_groups_clear(Peer *peer)
{
	peer_forget_groups(peer);
	g_hash_table_unref(peer->groups);
}
